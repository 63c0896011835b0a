// Command volume-fence kills the pods whose permits have run out (package permit), and keeps them from starting again. It is
// what lets another node take over a volume: it works when Skiff hangs or has been killed, and needs neither disk nor network.
// It inherits the locked directory of the permits as its working directory, and exits when there are none.
package main

import (
	"context"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/internal/host/freezer"
	"skiff/internal/protocol/permit"
)

const period = 200 * time.Millisecond

func main() {
	signal.Ignore(unix.SIGHUP, unix.SIGINT, unix.SIGTERM)
	debug.SetGCPercent(10)
	// Both are refused in some containers.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0)
	_ = unix.Mlockall(unix.MCL_CURRENT | unix.MCL_ONFAULT)

	f := fence{permits: map[string]permit.Permit{}, closed: map[freezer.Cgroup]bool{}}
	for ; ; time.Sleep(period) {
		f.read()
		if f.enforce(permit.Now()); len(f.permits) > 0 {
			continue
		}
		// A node writes a permit before it looks at the lock.
		_ = unix.Flock(lockFD, unix.LOCK_UN)
		if f.read(); len(f.permits) == 0 || unix.Flock(lockFD, unix.LOCK_EX|unix.LOCK_NB) != nil {
			return
		}
	}
}

const lockFD = 3

type fence struct {
	// permits are by the names of their files.
	permits map[string]permit.Permit
	// closed are the cgroups that are kept frozen.
	closed map[freezer.Cgroup]bool
}

// read updates the permits. One whose file is lost or cannot be read runs out: only an empty one ends the duty.
func (f *fence) read() {
	names, _ := filepath.Glob("[^.]*")
	for _, name := range names {
		p := permit.Permit{Until: -1}
		if atomicfile.ReadJSON(name, &p) == nil && p.Until >= 0 {
			f.permits[name] = p
		}
	}
	maps.DeleteFunc(f.permits, func(_ string, p permit.Permit) bool { return !p.Cgroup.Exists() })
}

func (f *fence) enforce(now time.Duration) {
	expired := map[freezer.Cgroup]bool{}
	for _, p := range f.permits {
		if p.Until <= now {
			expired[p.Cgroup] = true
		}
	}
	atOnce, cancel := context.WithCancel(context.Background())
	cancel()
	for pod := range expired {
		// An empty cgroup stays frozen, so that a container which was about to start never runs.
		if _ = pod.Freeze(atOnce); pod.Kill() {
			pod.Thaw()
		}
	}
	for pod := range f.closed {
		if !expired[pod] {
			pod.Thaw()
		}
	}
	f.closed = expired
}
