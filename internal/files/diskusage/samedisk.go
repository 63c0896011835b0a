package diskusage

import (
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// SameDisk reports whether two directories are on the same file system. The subvolumes of btrfs have numbers of their own.
// If either directory cannot be read, it reports true.
func SameDisk(a, b string) bool {
	var one, other unix.Stat_t
	if unix.Stat(a, &one) != nil || unix.Stat(b, &other) != nil || one.Dev == other.Dev {
		return true
	}
	source := func(dir string) (found string) {
		mounts, err := mountinfo.GetMounts(mountinfo.ParentsFilter(dir))
		if err != nil {
			return ""
		}
		longest := -1
		for _, m := range mounts {
			if len(m.Mountpoint) >= longest {
				found, longest = m.Source, len(m.Mountpoint)
			}
		}
		return found
	}
	first := source(a)
	return len(first) > 0 && first[0] == '/' && first == source(b)
}
