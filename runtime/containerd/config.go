package containerd

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"skiff/runtime/cni"
	"skiff/runtime/containerd/registry"
	"skiff/runtime/instance"
)

// Layout holds the directories of an instance, as absolute paths.
type Layout struct {
	// Root holds persistent data: content, snapshots and metadata.
	Root string
	// State holds data that need not survive a reboot: task bundles, network namespaces and runc's
	// state. It should be on a tmpfs.
	State string
	// SocketDir holds the sockets of shims. The path has at most maxSocketDir bytes.
	SocketDir string
	// Run is the parent of State and SocketDir. Only this instance uses it.
	Run string
}

// LayoutFor returns the directories of a data directory's instance.
func LayoutFor(dataDir string) Layout { return layoutOf(dataDir, instance.Of(dataDir)) }

func layoutOf(dataDir string, in instance.Instance) Layout {
	run := in.RunDir()
	return Layout{
		Root:      filepath.Join(dataDir, "containerd"),
		State:     filepath.Join(run, "containerd"),
		SocketDir: filepath.Join(run, "s"),
		Run:       run,
	}
}

// SandboxDir returns the directory of the files that containerd creates for a sandbox and mounts into its
// containers: resolv.conf, hostname and hosts.
func (l Layout) SandboxDir(id string) string {
	return filepath.Join(l.Root, "io.containerd.grpc.v1.cri", "sandboxes", id)
}

// PauseImage is the image of the container that holds a sandbox's namespaces.
type PauseImage struct {
	// Name is the full reference, registry and tag included. It is never pulled.
	Name string
	// Digest is the digest of the manifest in Archive, as "sha256:...".
	Digest string
	// Archive returns an OCI archive (tar) with the image.
	Archive func() io.Reader
}

// Config configures the daemon.
type Config struct {
	Layout

	// Runc, Monitor and Shim are the absolute paths of the executables. Runc and Shim must exist as
	// long as any container that a shim has started with them.
	Runc, Monitor, Shim string
	// StageShim creates Shim. Most nodes never run it.
	StageShim func() (string, error)
	// SystemRunc means that Runc lacks the patches in runtime/runc.
	SystemRunc bool
	Pause      PauseImage
	// Runtimes are those that pods can use in place of runc.
	Runtimes []InstalledRuntime

	// These are the fields of confdir.Dirs.
	CNIBinDirs                   []string
	CNIConfDir, SharedCNIConfDir string
	// Network is the built-in pod network. Only its names and its state directory are used.
	Network cni.Config

	// Registries locates the configuration of registries: mirrors, CAs, credentials.
	Registries registry.Files

	// KeepFree returns how much of the disk with the images must stay free when images are pulled. The arguments are its
	// size in bytes and the number of its inodes. If KeepFree is nil, images can fill the disk.
	KeepFree func(size, inodes int64) (bytes, files int64)

	// HostPath, if not nil, returns where a file is that the description of a CDI device refers to. Drivers write these in
	// pods, where directories of the node may have other names.
	HostPath func(path string) string

	// Socket is the path of a socket at which other programs on the box can use containerd; "" for none.
	Socket string
	// NRISocket is like Socket, for plugins of the Node Resource Interface.
	NRISocket string

	Logger *slog.Logger
}

func (c *Config) validate() error {
	for _, p := range []struct{ name, path string }{
		{"root", c.Root}, {"state", c.State}, {"socket dir", c.SocketDir}, {"run dir", c.Run},
		{"runc", c.Runc}, {"monitor", c.Monitor}, {"shim", c.Shim}, {"cni conf dir", c.CNIConfDir},
	} {
		if !filepath.IsAbs(p.path) {
			return fmt.Errorf("containerd %s: %q is not an absolute path", p.name, p.path)
		}
	}
	if len(c.SocketDir) > maxSocketDir {
		return fmt.Errorf("containerd socket dir %q is longer than %d bytes", c.SocketDir, maxSocketDir)
	}
	if c.Pause.Name == "" || c.Pause.Archive == nil {
		return errors.New("containerd needs a pause image")
	}
	return nil
}

// grpcAddress returns an address that is never opened, but hashed into the names of shim sockets.
// If it changed, the daemon would no longer find the sockets of running shims.
func (c *Config) grpcAddress() string { return filepath.Join(c.Run, "containerd.sock") }

// ttrpcAddress returns the address to which shims publish their events.
func (c *Config) ttrpcAddress() string { return filepath.Join(c.Run, "events.sock") }

// monitoredBundles returns the directory of the tasks that have no shim.
func (l Layout) monitoredBundles() string { return filepath.Join(l.State, "tasks") }

// runcRoot returns runc's state directory.
func (l Layout) runcRoot() string { return filepath.Join(l.State, "runc") }
