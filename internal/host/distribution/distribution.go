// Package distribution finds nodes of other Kubernetes distributions on the box. Two nodes on one
// box use the same cgroups, kernel rules and directories.
package distribution

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skiff/internal/host/process"
)

// Distribution is a Kubernetes distribution.
type Distribution struct {
	Name string
	// processes are the names of its node agent's process.
	processes []string
	// Data exists as long as the distribution is installed, and Advice says how to get rid of it,
	// with what that costs.
	Data, Advice string
}

const deletesData = ", which deletes its cluster and may delete its volumes: copy those elsewhere first"

// All lists the other distributions.
var All = []Distribution{
	{"k3s", []string{"k3s", "k3s-server", "k3s-agent"}, "/var/lib/rancher/k3s", "take its applications and volumes over with `skiff migrate k3s`; or remove it: k3s-uninstall.sh, which deletes its volumes"},
	{"RKE2", []string{"rke2"}, "/var/lib/rancher/rke2", "remove it: rke2-uninstall.sh" + deletesData},
	{"k0s", []string{"k0s"}, "/var/lib/k0s", "remove it: k0s stop; k0s reset" + deletesData},
	{"MicroK8s", []string{"kubelite"}, "/var/snap/microk8s", "remove it: snap remove --purge microk8s" + deletesData},
	{"a kubelet", []string{"kubelet"}, "/etc/kubernetes/kubelet.conf", "remove it: kubeadm reset" + deletesData},
}

// volumesDir is the directory in Data that may be left for Skiff to take over. Only k3s has one.
const volumesDir = "storage"

// K3sGuard is the file with which a migration keeps k3s from starting.
const K3sGuard = "/etc/rancher/k3s/config.yaml.d/zz-skiff.yaml"

// Installed reports whether the distribution is installed on the box, and can start. Directories alone do not show that:
// hostPath volumes in manifests for the distribution create them.
func (d Distribution) Installed() (found bool) {
	if _, err := os.Stat(K3sGuard); err == nil && d.Name == K3s().Name {
		return false
	}
	data, err := filepath.EvalSymlinks(d.Data)
	if err != nil {
		return false
	}
	_ = filepath.WalkDir(data, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case (path == filepath.Join(data, volumesDir) || path == filepath.Join(data, ".skiff")) && entry.IsDir():
			return filepath.SkipDir
		case err != nil || !entry.IsDir(): // without root, the directory cannot be read
			found = true
			return filepath.SkipAll
		}
		return nil
	})
	return found
}

// Exists reports whether a node of another distribution runs on this box, or is installed. Its pods have
// the same parent cgroup as Skiff's.
func Exists() bool {
	found, err := Running(Network)
	return err != nil || found != nil || slices.ContainsFunc(All, Distribution.Installed)
}

// Process is a running node agent of another distribution.
type Process struct {
	Name, PID string
	Of        Distribution
}

// Namespace is a kind of namespace, as in /proc/PID/ns.
type Namespace string

// The namespaces in which nodes interfere with each other.
const (
	Network Namespace = "net"
	Mount   Namespace = "mnt"
)

// Running returns a node agent that runs in this process's namespace of the given kind, nil if there
// is none. One in a container has its own namespaces, and does not interfere.
func Running(kind Namespace) (*Process, error) { return running(All, kind) }

// K3s returns that distribution.
func K3s() Distribution { return All[0] }

// Running is like the function of that name, for one distribution.
func (d Distribution) Running(kind Namespace) (*Process, error) {
	return running([]Distribution{d}, kind)
}

func running(of []Distribution, kind Namespace) (*Process, error) {
	own, err := os.Readlink("/proc/thread-self/ns/" + string(kind))
	if err != nil {
		return nil, err
	}
	paths, _ := filepath.Glob("/proc/[0-9]*/comm") // cannot fail
	for _, path := range paths {
		b, err := os.ReadFile(path)
		name := strings.TrimSpace(string(b))
		i := slices.IndexFunc(of, func(d Distribution) bool { return slices.Contains(d.processes, name) })
		if err != nil || i < 0 || !process.OfSystem(filepath.Dir(path)) {
			continue
		}
		if ns, err := os.Readlink(filepath.Join(filepath.Dir(path), "ns", string(kind))); err == nil && ns == own {
			return &Process{Name: name, PID: strings.Split(path, "/")[2], Of: of[i]}, nil
		}
	}
	return nil, nil
}
