package k3s

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	utilversion "k8s.io/apimachinery/pkg/util/version"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/internal/host/distribution"
	"skiff/internal/version"
)

// ErrNotFound means that k3s is neither installed as a service nor running.
var ErrNotFound = errors.New("this box has no service of k3s; for a rootless k3s, or one in a container or on another box, use --from-kubeconfig")

// Node is the k3s on this box.
type Node struct {
	Service Service
	// PID is 0 if k3s is not running.
	PID int
	// Agent is false for a server.
	Agent   bool
	Program string
	DataDir string
	// Name is the name of its Node object.
	Name     string
	Settings Settings

	// root is the root of the box's file system, which tests replace.
	root string
}

// Find returns the k3s of the service with the given name. Without a name, that is the only one, or else the one that
// is running or enabled.
func Find(name string) (*Node, error) {
	running, err := distribution.K3s().Running(distribution.Network)
	if err != nil {
		return nil, fmt.Errorf("look for k3s: %w", err)
	}
	return find("/", name, running)
}

// InstalledIn is like Find, for the files of a box in a directory.
func InstalledIn(root string) (*Node, error) { return find(root, "", nil) }

func find(root, name string, running *distribution.Process) (*Node, error) {
	all, err := findServices(root)
	if err != nil {
		return nil, err
	}
	if running != nil {
		markRunning(all, root, running)
	}
	s, err := choose(all, name, running)
	if err != nil {
		return nil, err
	}
	n := &Node{Service: s, Agent: s.role() == roleAgent, Program: s.command[0], root: root}
	if s.running {
		n.PID, _ = strconv.Atoi(running.PID) // it is the name of a directory in /proc
	}
	if n.Settings, err = readSettings(s, n.ConfigFile()); err != nil {
		return nil, err
	}
	n.DataDir = filepath.Join("/", cmp.Or(n.Settings.Get("data-dir"), n.path(defaultDataDir)))
	if n.Name, err = n.name(); err != nil {
		return nil, err
	}
	return n, nil
}

// markRunning marks the service of a process. Where its cgroup does not name one, it marks all with its role.
func markRunning(all []Service, root string, p *distribution.Process) {
	cgroups, _ := os.ReadFile(filepath.Join(root, "proc", p.PID, "cgroup")) // the role is left
	parts := strings.FieldsFunc(string(cgroups), func(r rune) bool { return r == '/' || r == '\n' })
	owns := func(s Service) bool {
		return slices.Contains(parts, s.Name+".service") || slices.Contains(parts, "openrc."+s.Name)
	}
	named := slices.ContainsFunc(all, owns)
	for i, s := range all {
		all[i].running = owns(s) || !named && (p.Name == "k3s" || p.Name == "k3s-"+s.role())
	}
}

func choose(all []Service, name string, running *distribution.Process) (Service, error) {
	switch {
	case running != nil && !slices.ContainsFunc(all, func(s Service) bool { return s.running }):
		return Service{}, fmt.Errorf("k3s is running (process %s), but not as a service of systemd or OpenRC, so Skiff can neither see its settings nor start it again; install it with k3s's install.sh first", running.PID)
	case len(all) == 0:
		return Service{}, ErrNotFound
	}
	for _, fits := range []func(Service) bool{
		func(s Service) bool { return s.Name == name },
		func(s Service) bool { return s.running },
		func(s Service) bool { return s.Enabled },
	} {
		if slices.ContainsFunc(all, fits) {
			all = slices.DeleteFunc(all, func(s Service) bool { return !fits(s) })
		}
	}
	var names []string
	for _, s := range all {
		names = append(names, s.Name)
	}
	switch {
	case name != "" && all[0].Name != name:
		return Service{}, fmt.Errorf("k3s has no service %s on this box, but %s", name, strings.Join(names, ", "))
	case len(all) > 1:
		return Service{}, fmt.Errorf("this box has several services of k3s (%s): start and enable only the one to move", strings.Join(names, ", "))
	}
	return all[0], nil
}

func (n *Node) name() (string, error) {
	name := cmp.Or(n.Settings.argument(kubeletArg, "hostname-override"), n.Settings.Get("node-name"))
	if name == "" {
		// The box may have been renamed since k3s started, which is when it writes this certificate.
		if name = certifiedName(filepath.Join(n.DataDir, "agent/client-kubelet.crt")); name != "" {
			return name, nil
		}
		var err error
		if name, err = os.Hostname(); err != nil {
			return "", err
		}
	}
	if n.Settings.Bool("with-node-id") {
		id, err := os.ReadFile(n.path("/etc/rancher/node/id"))
		if err != nil {
			return "", fmt.Errorf("k3s has with-node-id: %w; start k3s once", err)
		}
		name += "-" + strings.TrimSpace(string(id))
	}
	return strings.ToLower(name), nil
}

// Version returns the version of k3s's executable, such as v1.33.4+k3s1.
func (n *Node) Version(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, n.Program, "--version").Output()
	if err != nil {
		return "", fmt.Errorf("%s --version: %w", n.Program, err)
	}
	if words := strings.Fields(string(out)); len(words) > 2 && words[1] == "version" {
		return words[2], nil
	}
	return "", fmt.Errorf("%s --version prints %q, which is not a version of k3s", n.Program, out)
}

// oldest is the first version whose built-in objects all have a form that Skiff serves: PodSecurityPolicies
// were last in v1.24, and their protection would vanish.
const oldest = "v1.25"

// CheckVersion returns an error that says what to do if Skiff cannot take over from this version of k3s.
func CheckVersion(text string) error {
	v, err := utilversion.ParseMajorMinor(text)
	switch {
	case err != nil:
		return fmt.Errorf("k3s reports the version %q, which is not one of Kubernetes; install a release of k3s first", text)
	case v.LessThan(utilversion.MustParseMajorMinor(oldest)):
		return fmt.Errorf("k3s %s is too old to move from: upgrade it to %s or later first", text, oldest)
	case v.GreaterThan(utilversion.MustParseMajorMinor(version.Kubernetes)):
		return fmt.Errorf("k3s %s is newer than this Skiff, which is Kubernetes v%s.%s and would drop new fields: get a newer Skiff", text, version.Major, version.Minor)
	}
	return nil
}

// RESTConfig returns the credentials for k3s's API: on a server the administrator's, on an agent the kubelet's.
func (n *Node) RESTConfig() (*rest.Config, error) {
	path := filepath.Join(n.DataDir, "agent/kubelet.kubeconfig")
	if !n.Agent {
		// k3s.yaml is a copy of this one, which people edit and move.
		if path = filepath.Join(n.DataDir, "server/cred/admin.kubeconfig"); !exists(path) {
			path = cmp.Or(n.Settings.Get("write-kubeconfig"), n.path(configDir, "k3s.yaml"))
		}
	}
	config, err := clientcmd.BuildConfigFromFlags("", path)
	if err != nil {
		return nil, fmt.Errorf("read k3s's credentials: %w", err)
	}
	return config, nil
}
