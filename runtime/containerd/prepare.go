package containerd

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"skiff/internal/programs"
	"skiff/runtime/cni"
	"skiff/runtime/containerd/registry"
	"skiff/runtime/instance"
)

// Prepare extracts the embedded executables to the data directory and returns the daemon's
// configuration. It removes executables of earlier versions that are no longer in use.
func Prepare(dataDir string, log *slog.Logger) (Config, error) {
	binDir := filepath.Join(dataDir, "bin")
	dir, err := programs.Stage(binDir, programs.Runc, programs.Monitor, programs.CNI)
	if err != nil {
		return Config{}, fmt.Errorf("extract the embedded executables: %w", err)
	}
	pause, err := programs.PauseImage()
	if err != nil {
		return Config{}, err
	}
	layout := LayoutFor(dataDir)
	if err := programs.Prune(binDir, dir, layout.InUse); err != nil {
		log.Warn("cannot remove the executables of an earlier version", "dir", binDir, "err", err)
	}
	runtimes := slices.DeleteFunc(findRuntimes(append(filepath.SplitList(os.Getenv("PATH")), programDirs...)), func(r InstalledRuntime) bool {
		err := r.check(context.Background(), dir)
		if err == nil {
			return false
		}
		log.Warn("pods cannot use a container runtime of this box; restart skiff after fixing the cause", "path", r.Path, "err", err)
		return true
	})
	return Config{
		Layout:     layout,
		Runc:       filepath.Join(dir, programs.Runc),
		SystemRunc: programs.External(programs.Runc),
		Monitor:    filepath.Join(dir, programs.Monitor),
		Shim:       filepath.Join(dir, programs.Shim),
		StageShim:  programs.OnDemand(dataDir, programs.Shim),
		Pause:      PauseImage{Name: pause.Name, Digest: pause.Digest, Archive: pause.Archive},
		Runtimes:   runtimes,
		CNIBinDirs: []string{dir, "/opt/cni/bin"},
		CNIConfDir: CNIConfDir(dataDir),
		Network:    cni.ConfigFor(dataDir, nil, 0),
		Registries: registry.On(dataDir),
		Logger:     log,
	}, nil
}

// CNIConfDir returns the directory of the pod network's configuration.
func CNIConfDir(dataDir string) string { return filepath.Join(dataDir, "cni", "net.d") }

// PodLink is the name that containerd gives a pod's network interface.
const PodLink = "eth0"

// PurgeFor returns what Purge removes for a data directory: everything that its instance created
// outside of it, and containerd's directories inside.
func PurgeFor(dataDir string) PurgeConfig { return PurgeOf(dataDir, dataDir, instance.Of(dataDir)) }

// PurgeOf is like PurgeFor, for the instance that the directory had at an earlier path, from.
func PurgeOf(dataDir, from string, in instance.Instance) PurgeConfig {
	c := PurgeConfig{Layout: layoutOf(dataDir, in), CgroupParent: in.CgroupParent(), Network: cni.ConfigForInstance(in)}
	for _, dir := range []string{dataDir, from} { // other mounts in the data directory belong to the user
		c.Volumes = append(c.Volumes, filepath.Join(dir, "pods"), filepath.Join(dir, "kubelet"))
	}
	if _, err := os.Stat(c.SandboxDir("")); err != nil {
		return c // the directory may be missing, or somebody else's
	}
	if dir, err := programs.Stage(filepath.Join(dataDir, "bin"), programs.Runc); err == nil {
		c.Runc = filepath.Join(dir, programs.Runc)
	}
	return c
}
