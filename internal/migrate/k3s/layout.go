package k3s

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"k8s.io/client-go/util/cert"

	"skiff/internal/files/paths"
	"skiff/internal/host/hostnet"
)

const (
	configDir      = "/etc/rancher/k3s"
	defaultDataDir = "/var/lib/rancher/k3s"
	kubeletDir     = "/var/lib/kubelet"
	runDir         = "/run/k3s"
)

// path returns one of the paths that k3s uses on every box.
func (n *Node) path(parts ...string) string { return filepath.Join(n.root, filepath.Join(parts...)) }

// TLSDir returns a server's directory with the CAs and the keys for service accounts.
func (n *Node) TLSDir() string { return filepath.Join(n.DataDir, "server/tls") }

// KubeletDir returns the directory in which the volumes of pods are mounted.
func (n *Node) KubeletDir() string {
	return cmp.Or(n.Settings.argument(kubeletArg, "root-dir"), n.path(kubeletDir))
}

// StorageDir returns where the local-path provisioner creates volumes, on all nodes of a server's cluster.
func (n *Node) StorageDir() string {
	return cmp.Or(n.Settings.Get("default-local-storage-path"), filepath.Join(n.DataDir, "storage"))
}

// Runtime is the container runtime of a node.
type Runtime struct {
	// Socket serves CRI.
	Socket string
	// Embedded is set for k3s's own containerd, whose directories are Root and State.
	Embedded    bool
	Root, State string
}

// Runtime returns the node's container runtime.
func (n *Node) Runtime() Runtime {
	switch endpoint := n.Settings.Get("container-runtime-endpoint"); {
	case n.Settings.Bool("docker"):
		return Runtime{Socket: n.path(runDir, "cri-dockerd/cri-dockerd.sock")}
	case endpoint != "":
		return Runtime{Socket: strings.TrimPrefix(endpoint, "unix://")}
	}
	state := n.path(runDir, "containerd")
	return Runtime{Socket: filepath.Join(state, "containerd.sock"), Embedded: true, Root: filepath.Join(n.DataDir, "agent/containerd"), State: state}
}

// UsesSocket reports whether a hostPath volume is the socket of k3s's own containerd, or one of k3s's directories above it.
func (n *Node) UsesSocket(hostPath string) bool {
	r := n.Runtime()
	return r.Embedded && paths.Within(paths.Resolve(r.Socket), paths.Resolve(hostPath)) && paths.Within(paths.Resolve(hostPath), paths.Resolve(n.path(runDir)))
}

// BinDir returns the directory with k3s's programs. It unpacks none into its data directory if the default one has them.
func (n *Node) BinDir() string {
	if own := filepath.Join(n.DataDir, "data/current/bin"); exists(own) {
		return own
	}
	return n.path(defaultDataDir, "data/current/bin")
}

// AdminExpiry returns when the certificate in k3s.yaml expires, zero if that is not known. k3s only renews it when it starts.
func (n *Node) AdminExpiry() time.Time {
	certs, err := cert.CertsFromFile(filepath.Join(n.TLSDir(), "client-admin.crt"))
	if err != nil {
		return time.Time{}
	}
	return certs[0].NotAfter
}

// Datastore is where a server keeps the cluster's objects.
type Datastore string

// The datastores of k3s. Etcd is the embedded one.
const (
	SQLite   Datastore = "SQLite"
	Etcd     Datastore = "etcd"
	External Datastore = "an external datastore"
)

// Datastore returns that of a server. As in k3s, the data of etcd comes before the settings.
func (n *Node) Datastore() Datastore {
	switch endpoint := n.Settings.Get("datastore-endpoint"); {
	case exists(filepath.Join(n.DataDir, "server/db/etcd/member")):
		return Etcd
	case endpoint != "" && !strings.HasPrefix(endpoint, "sqlite:"):
		return External
	case n.Settings.Bool("cluster-init") || n.Settings.Get("server") != "":
		return Etcd
	}
	return SQLite
}

// Leftovers are what stays when k3s and its containers have ended.
type Leftovers struct {
	// MountPrefixes are the beginnings of mount points. Disks of the user may be mounted there as well.
	MountPrefixes []string
	// Links are the names of network interfaces.
	Links []string
}

// Leftovers returns what k3s-killall.sh would clear.
func (n *Node) Leftovers() Leftovers {
	return Leftovers{
		MountPrefixes: []string{n.path(runDir) + "/", n.KubeletDir() + "/pods/", n.KubeletDir() + "/plugins/", n.path("/run/netns/cni-")},
		Links:         []string{"cni0", "flannel.1", "flannel-v6.1", "flannel-wg", "flannel-wg-v6", "kube-ipvs0"},
	}
}

// Has reports whether a network that overlaps one of the cluster's ranges goes away with k3s: it is behind one of its links
// or, with flannel's backend host-gw, routed to another node.
func (l Leftovers) Has(c hostnet.Conflict) bool {
	return slices.Contains(l.Links, c.Link) || c.Key == "cluster-cidr" && c.Routed && c.Network.Bits() > c.Range.Bits()
}

// Removes reports whether k3s-uninstall.sh would delete a path, or what it leads to.
func (n *Node) Removes(path string) bool {
	dirs := []string{n.DataDir, n.path(defaultDataDir), n.path(configDir), n.path(kubeletDir), n.path(runDir), n.path("/run/flannel"), n.path("/var/lib/cni")}
	return slices.ContainsFunc(dirs, func(dir string) bool {
		return paths.Within(path, dir) || paths.Within(paths.Resolve(path), paths.Resolve(dir))
	})
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// certifiedName returns the name of the node in a kubelet's certificate, "" if it cannot be read.
func certifiedName(path string) string {
	certs, err := cert.CertsFromFile(path)
	if err != nil {
		return ""
	}
	return strings.TrimPrefix(certs[0].Subject.CommonName, "system:node:")
}
