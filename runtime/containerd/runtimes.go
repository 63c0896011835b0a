package containerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"skiff/internal/files/safepath"
	"skiff/internal/host/ociruntime"
)

// programDirs are directories in which installers put runtimes, in addition to those in PATH.
var programDirs = []string{"/usr/local/nvidia/toolkit", "/opt/kata/bin", "/opt/kwasm/bin", "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"}

// featuresTimeout limits the time in which a runtime must answer.
const featuresTimeout = 5 * time.Second

// InstalledRuntime is a container runtime that the user has installed on the box.
type InstalledRuntime struct {
	ociruntime.Runtime
	// Path is the absolute path of its program.
	Path string
}

// findRuntimes returns the runtimes whose program is in one of the directories.
func findRuntimes(dirs []string) []InstalledRuntime {
	var found []InstalledRuntime
	for _, r := range ociruntime.All {
		for _, dir := range dirs {
			path := filepath.Join(dir, r.Program)
			if info, err := os.Stat(path); err == nil && filepath.IsAbs(dir) && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
				found = append(found, InstalledRuntime{r, path})
				break
			}
		}
	}
	return found
}

// check returns an error if the embedded containerd must not run containers with the runtime. binDir contains
// the embedded runc.
func (r InstalledRuntime) check(ctx context.Context, binDir string) error {
	// It runs as root, so nobody else may have put it there.
	for _, path := range []string{filepath.Dir(r.Path), r.Path} {
		if who := safepath.Stranger(path); who != "" {
			return errors.New(who)
		}
	}
	if r.Type != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, featuresTimeout)
	defer cancel()
	// containerd describes containers as the OCI runtime specification 1.1 does, which also introduced this
	// command. Older versions, such as the crun of Debian 12, refuse to create them.
	cmd := exec.CommandContext(ctx, r.Path, "features")
	// NVIDIA's runtime only exists to call runc.
	cmd.Env = append(os.Environ(), "PATH="+binDir+string(filepath.ListSeparator)+os.Getenv("PATH"))
	if err := cmd.Run(); err != nil && ctx.Err() == nil { // a box may be slow while it boots
		return fmt.Errorf("it does not support version 1.1 of the OCI runtime specification, install a newer one: %w", err)
	}
	return nil
}

// installedRuntime returns the configuration of a runtime other than the embedded runc.
func installedRuntime(c *Config, r InstalledRuntime) table {
	if r.Type != "" {
		return table{"runtime_type": r.Type, "runtime_path": r.Path, "sandboxer": "podsandbox", "privileged_without_host_devices": r.VM}
	}
	return table{
		"runtime_type": runcType,
		"runtime_path": c.Shim,
		"sandboxer":    "podsandbox",
		// Runtimes cannot read one another's state.
		"options": table{"BinaryName": r.Path, "Root": filepath.Join(c.State, r.Handler), "SystemdCgroup": false},
	}
}
