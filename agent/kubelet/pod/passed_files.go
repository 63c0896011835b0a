package pod

import (
	"context"
	"maps"
	"os"
	"path/filepath"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skiff/internal/files/diskusage"
)

// passedFiles adds up the files that a pod can write although it has no mount with them: another pod has passed it
// their descriptors, or that of their directory. That pod may be gone, and its volume in the trash.
type passedFiles struct {
	usage *diskusage.Usage
	// disk is the device of the node's file system.
	disk uint64
	// mounts are those of the pod's containers, by ID.
	mounts map[int]*mountinfo.Info
	seen   map[uint64]bool
}

// newPassedFiles returns nil if dir, on the node's file system, does not exist. containers has the directories in /proc of
// each container's processes.
func newPassedFiles(usage *diskusage.Usage, dir string, containers map[string][]string) *passedFiles {
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return nil
	}
	p := &passedFiles{usage: usage, disk: uint64(st.Dev), mounts: map[int]*mountinfo.Info{}, seen: map[uint64]bool{}}
	for _, procs := range containers {
		if len(procs) > 0 {
			maps.Copy(p.mounts, mountsOf(procs[0]))
		}
	}
	return p
}

// add adds the file that a link in /proc leads to, if it is such a file. st is its status, and own returns the mounts of
// its process.
func (p *passedFiles) add(ctx context.Context, link string, st *unix.Statx_t, own func() map[int]*mountinfo.Info) {
	if p == nil || unix.Mkdev(st.Dev_major, st.Dev_minor) != p.disk || st.Mask&unix.STATX_MNT_ID == 0 || p.seen[st.Ino] || len(p.seen) == maxDeletedFiles {
		return
	}
	// Without any mounts, the process has just ended.
	if id := int(st.Mnt_id); p.mounts[id] != nil || len(own()) == 0 || own()[id] != nil {
		return
	}
	usage := diskusage.Usage{Bytes: int64(st.Blocks) * 512, Inodes: 1}
	if st.Mode&unix.S_IFMT == unix.S_IFDIR {
		usage, _ = diskusage.Of(ctx, link+string(filepath.Separator)+".")
	} else if info, err := os.Lstat(link); err != nil || info.Mode()&unix.S_IWUSR == 0 && st.Nlink > 0 {
		return // it is only open for reading
	}
	p.seen[st.Ino] = true
	p.usage.Bytes, p.usage.Inodes = p.usage.Bytes+usage.Bytes, p.usage.Inodes+usage.Inodes
}
