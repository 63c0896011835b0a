package vitals

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/duration"

	"skiff/internal/printable"
	"skiff/internal/protocol/health"
)

// disks follows the free space of file systems, by a directory on each.
type disks struct {
	trends map[string]*trend
	// asking has the directories whose file system has not answered yet.
	asking sync.Map
}

// diskTimeout is how long a file system may take to answer. That of a lost file server never does.
const diskTimeout = 10 * time.Second

func (d *disks) check(dirs []string) (list []health.Problem) {
	if d.trends == nil {
		d.trends = map[string]*trend{}
	}
	var seen []unix.Statfs_t
	for i, dir := range dirs {
		st, err := d.stat(dir)
		if errors.Is(err, unix.ENOENT) || err == nil && slices.ContainsFunc(seen, func(o unix.Statfs_t) bool { return o.Fsid == st.Fsid && o.Blocks == st.Blocks && o.Flags == st.Flags }) {
			continue // the inventory of volumes reports a disk that is not mounted
		}
		if seen = append(seen, st); d.trends[dir] == nil {
			d.trends[dir] = &trend{}
		}
		if p, found := judge(dir, st, err, d.trends[dir]); found && i == 0 {
			list = append(list, p) // the same problem as the node's DiskPressure
		} else if found {
			list = append(list, p.Of(dir))
		}
	}
	return list
}

func (d *disks) stat(dir string) (unix.Statfs_t, error) {
	if _, busy := d.asking.LoadOrStore(dir, nil); busy {
		return unix.Statfs_t{}, os.ErrDeadlineExceeded
	}
	var st unix.Statfs_t
	done := make(chan error, 1)
	go func() {
		err := unix.Statfs(dir, &st)
		d.asking.Delete(dir)
		done <- err
	}()
	select {
	case err := <-done:
		return st, err
	case <-time.After(diskTimeout):
		return unix.Statfs_t{}, os.ErrDeadlineExceeded
	}
}

func judge(dir string, st unix.Statfs_t, err error, t *trend) (health.Problem, bool) {
	const inspect = "see `dmesg`, and check the disk and its cable; if it is failing, copy your data before you repair it"
	disk, makeRoom := "the disk with "+dir, "free some space; `du -xh -d 2 "+dir+"` shows what Skiff and its pods use"
	if err != nil {
		return health.Critical.Problem("DiskFailing", fmt.Sprintf("%s cannot be read: %v", disk, err), inspect), true
	}
	size, free := int64(st.Blocks)*int64(st.Bsize), int64(st.Bavail)*int64(st.Bsize)
	switch left := t.add(time.Now(), free); {
	case st.Flags&unix.ST_RDONLY != 0:
		return health.Critical.Problem("FileSystemReadOnly", "the file system with "+dir+" is read-only, which usually follows a disk error", inspect), true
	case free < min(size/10, 5<<30):
		return health.Critical.Problem("DiskFull", fmt.Sprintf("%s is almost full: %s of %s are free", disk, printable.Bytes(free), printable.Bytes(size)), makeRoom), true
	case st.Ffree < st.Files/20:
		return health.Critical.Problem("DiskFull", fmt.Sprintf("%s is almost full: %d inodes are free", disk, st.Ffree), "remove some files; `du -x --inodes -d 2 "+dir+"` shows where they are"), true
	case left > 0:
		return health.Warning.Problem("DiskFillingUp", fmt.Sprintf("%s will be full in about %s: %s are free", disk, duration.ShortHumanDuration(left), printable.Bytes(free)), makeRoom), true
	}
	return health.Problem{}, false
}

// scales say how far ahead growth is projected that has gone on for four steps. A single large download is no trend.
var scales = [...]struct{ step, horizon time.Duration }{
	{30 * time.Second, 5 * time.Minute}, {5 * time.Minute, 4 * time.Hour}, {2 * time.Hour, 3 * 24 * time.Hour}, {24 * time.Hour, 14 * 24 * time.Hour},
}

// trend has the last five measurements of each scale, the newest first.
type trend [len(scales)][5]struct {
	at   time.Time
	free int64
}

// add takes a measurement in bytes. It returns when the disk will be full, 0 if that is not in sight.
func (t *trend) add(now time.Time, free int64) (left time.Duration) {
	for i, scale := range slices.Backward(scales[:]) {
		s := &t[i]
		if now.Sub(s[0].at) >= scale.step {
			copy(s[1:], s[:])
			s[0].at, s[0].free = now, free
		}
		slowest := math.Inf(1) // in bytes per second
		for j := range len(s) - 1 {
			slowest = min(slowest, float64(s[j+1].free-s[j].free)/s[j].at.Sub(s[j+1].at).Seconds())
		}
		if seconds := float64(free) / slowest; slowest > 0 && seconds < scale.horizon.Seconds() {
			left = time.Duration(seconds+1) * time.Second
		}
	}
	return left
}
