package containerd

import (
	"os"
	"path/filepath"
)

// maxRuncLog is the size in bytes from which a container's runc log is emptied.
const maxRuncLog = 64 << 10

// trimRuncLog empties the runc log of a container with a shim if it is large. The shim only needs the last
// message. A probe whose program does not exist adds one each time, and would fill /run, which is in memory,
// within days.
func (l Layout) trimRuncLog(container string) {
	log := filepath.Join(l.taskBundles(), container, "log.json")
	if info, err := os.Lstat(log); err == nil && info.Size() > maxRuncLog {
		_ = os.Truncate(log, 0) // runc appends; the next exec tries again
	}
}
