// Package permit defines the files with which a node tells the program volume-fence until when pods may run. They are in a
// directory that does not survive a reboot, which the program locks while it runs.
package permit

import (
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/host/freezer"
)

// Permit is the content of a file.
type Permit struct {
	// Cgroup is that of a pod.
	Cgroup freezer.Cgroup `json:"cgroup"`
	// Until is a reading of Now.
	Until time.Duration `json:"until"`
	// Path is that of the volume, for the node's next process.
	Path string `json:"path"`
}

// Now returns the time since the boot, including that in which the box was suspended. Nobody can set it.
func Now() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) // all kernels have it
	return time.Duration(t.Nano())
}

// Dir returns the directory of the permits in an instance's directory for runtime state.
func Dir(runDir string) string { return filepath.Join(runDir, "permits") }

// AwaitExit waits a moment for the program, which exits by itself when the cgroups of its pods are gone.
func AwaitExit(runDir string) {
	dir, err := os.Open(Dir(runDir))
	if err != nil {
		return
	}
	defer dir.Close()
	const period = 50 * time.Millisecond
	for i := 0; i < 60 && unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil; i++ {
		time.Sleep(period)
	}
}
