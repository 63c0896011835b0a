package cli

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/internal/files/datadir"
	"skiff/internal/files/podfile"
	"skiff/internal/files/safepath"
	"skiff/internal/host/mounts"
	"skiff/internal/programs"
	"skiff/internal/protocol/compose"
)

func kubectlCommand() *cli.Command {
	return &cli.Command{
		Name:            "kubectl",
		Usage:           "run the built-in kubectl, as administrator if the credentials are readable",
		UsageText:       "skiff kubectl ARGUMENTS...",
		SkipFlagParsing: true,
		// These are only set by variables and the configuration file.
		Flags:  adminFlags(),
		Action: runKubectl,
	}
}

// runKubectl replaces this process with kubectl, so that kubectl gets the signals and the terminal.
func runKubectl(c *cli.Context) error {
	data, err := dataDirDespiteTypos(c)
	if err != nil {
		return err
	}
	if err := refuseCompose(c.Args().Slice()); err != nil {
		return err
	}
	environ := withHome(os.Environ())
	if needsServerCredentials(c, environ) {
		if err := checkServerCredentials(c, serverKubeconfig(c)); err != nil {
			return err
		}
	}
	path, err := programPath(data, environ, programs.Kubectl)
	if err != nil {
		return fmt.Errorf("kubectl: %w", err)
	}
	err = syscall.Exec(path, append([]string{"kubectl"}, c.Args().Slice()...), kubectlEnvironment(environ, serverKubeconfig(c)))
	return fmt.Errorf("kubectl: run %s: %w", path, err)
}

// refuseCompose returns an error if kubectl is to apply a Compose file, of which it would only miss the apiVersion.
func refuseCompose(args []string) error {
	if !slices.Contains(args, "apply") && !slices.Contains(args, "create") || slices.Contains(args, "--") {
		return nil
	}
	for i, a := range args {
		flag, name, joined := strings.Cut(a, "=")
		if !joined && i+1 < len(args) {
			name = args[i+1]
		}
		if info, err := os.Stat(name); flag != "-f" && flag != "--filename" || err != nil || !info.Mode().IsRegular() { // a pipe can only be read once
			continue
		}
		if text, err := podfile.Read(filepath.Dir(name), filepath.Base(name), compose.MaxFileSize); err == nil && compose.Looks(text) {
			return fmt.Errorf("kubectl: %s %s", name, compose.Misplaced)
		}
	}
	return nil
}

// programPath extracts an embedded program and returns its path. For root it is in the data directory, if there
// is one, and otherwise in the user's cache. If that directory is mounted noexec, full or read-only,
// or if others could replace the file, it is extracted into memory.
func programPath(dataDir string, environ []string, name string) (string, error) {
	dir := ""
	if m, err := datadir.ReadMarker(dataDir); err == nil && m != nil && os.Geteuid() == 0 && mounts.CheckPresent(filepath.Join(dataDir, "bin")) == nil {
		dir = filepath.Join(dataDir, "bin")
	} else if dir = cacheDir(environ); dir != "" {
		dir = filepath.Join(dir, "skiff", "bin")
		if os.MkdirAll(dir, 0o700) != nil {
			dir = ""
		}
	}
	if dir == "" || !onlyOurs(dir) || programs.CheckExec(dir) != nil {
		return programs.StageInMemory(name)
	}
	staged, err := programs.Stage(dir, name)
	if err != nil {
		return programs.StageInMemory(name)
	}
	return filepath.Join(staged, name), nil
}

// cacheDir returns the user's cache directory, "" if there is none.
func cacheDir(environ []string) string {
	dir := variable(environ, "XDG_CACHE_HOME")
	if dir == "" {
		dir = filepath.Join(variable(environ, "HOME"), ".cache")
	}
	if !filepath.IsAbs(dir) {
		return ""
	}
	return dir
}

func variable(environ []string, name string) string {
	for _, e := range environ {
		if value, ok := strings.CutPrefix(e, name+"="); ok {
			return value
		}
	}
	return ""
}

// onlyOurs reports whether only this user and root can change files in a directory, or
// replace the directory.
func onlyOurs(dir string) bool {
	info, err := os.Stat(dir)
	return err == nil && info.Mode().Perm()&0o022 == 0 && safepath.Stranger(dir) == ""
}

// withHome adds the user's home directory to an environment without HOME. Otherwise kubectl would
// read its configuration from the working directory, and run the plugins that it names.
func withHome(environ []string) []string {
	if variable(environ, "HOME") != "" {
		return environ
	}
	home := "/"
	if u, err := user.LookupId(strconv.Itoa(os.Geteuid())); err == nil && filepath.IsAbs(u.HomeDir) {
		home = u.HomeDir
	}
	environ = slices.DeleteFunc(slices.Clone(environ), func(e string) bool { return e == "HOME=" })
	return append(environ, "HOME="+home)
}

// withoutCluster are the commands of kubectl that do not connect to a cluster.
var withoutCluster = []string{"__complete", "__completeNoDesc", "help", "completion", "config", "kustomize", "options", "plugin", "version"}

// needsServerCredentials reports whether kubectl is about to use the credentials that this box's server
// has written, or to find none and try localhost:8080.
func needsServerCredentials(c *cli.Context, environ []string) bool {
	var words []string
	for _, a := range c.Args().Slice() {
		if slices.Contains([]string{"--help", "-h", "-s", "--dry-run=client", "--local"}, a) || strings.HasPrefix(a, "--kubeconfig") || strings.HasPrefix(a, "--server") {
			return false
		}
		if !strings.HasPrefix(a, "-") {
			words = append(words, a)
		}
	}
	// The first word may be the value of a flag.
	local := func(word string) bool { return slices.Contains(withoutCluster, word) }
	if len(words) == 0 || slices.ContainsFunc(words[:min(2, len(words))], local) || variable(environ, clientcmd.RecommendedConfigPathEnvVar) != "" {
		return false
	}
	if f, err := os.Open(serverKubeconfig(c)); err == nil {
		f.Close()
		return true
	}
	// kubectl looks here, and in a pod for the pod's own credentials.
	_, err := os.Stat(filepath.Join(variable(environ, "HOME"), clientcmd.RecommendedHomeDir, clientcmd.RecommendedFileName))
	return err != nil && variable(environ, "KUBERNETES_SERVICE_HOST") == ""
}

// kubectlEnvironment adds KUBECONFIG=path to environ, if that file can be read and the
// variable is not set.
func kubectlEnvironment(environ []string, path string) []string {
	const name = "KUBECONFIG="
	for _, e := range environ {
		if strings.HasPrefix(e, name) && e != name {
			return environ
		}
	}
	f, err := os.Open(path)
	if err != nil {
		return environ
	}
	f.Close()
	// An empty variable counts as unset, but would hide the one that is appended.
	environ = slices.DeleteFunc(slices.Clone(environ), func(e string) bool { return e == name })
	return append(environ, name+path)
}
