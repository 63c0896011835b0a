// Package permit defines the files with which a node tells the program volume-fence until when pods may run. They are in a
// directory that does not survive a reboot, which the program locks while it runs.
package permit

import (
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
