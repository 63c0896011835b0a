package mounts

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

// A disk that is mounted by hand or by a script is declared nowhere, and when it is missing, so is everything on it.
// A note beside its mount point, on the file system below, remains.

// NoteExtension is the end of the names of these notes.
const NoteExtension = ".skiff-disk"

const noteText = "Skiff has files on the disk that is mounted next to this file, and does not write there while the disk is missing.\n"

func notePath(point string) string {
	return filepath.Join(filepath.Dir(point), "."+filepath.Base(point)+NoteExtension)
}

// hasNote ignores the files of other users, who could otherwise keep Skiff from starting.
func hasNote(point string) bool {
	var st unix.Stat_t
	return unix.Lstat(notePath(point), &st) == nil && (st.Uid == 0 || int(st.Uid) == os.Geteuid())
}

// Remember records the disks that paths are on, so that CheckPresent notices when one is missing. It only writes for
// a disk that is neither declared nor known.
func Remember(paths ...string) error {
	return newBox("/etc", list).remember(paths)
}

func (b box) remember(paths []string) error {
	all, err := b.mounted()
	errs := []error{err}
	for _, dir := range traceAll(paths) {
		if dir == "/tmp" || !hasDisk(all, dir) || hasNote(dir) || slices.ContainsFunc(b.declared, func(d declaration) bool { return d.point == dir }) {
			continue
		}
		if err := atomicfile.WriteSync(notePath(dir), []byte(noteText), 0o644); !errors.Is(err, unix.EROFS) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Forget removes what Remember has recorded for paths.
func Forget(paths ...string) error {
	var errs []error
	for _, dir := range traceAll(paths) {
		if hasNote(dir) {
			errs = append(errs, os.Remove(notePath(dir)))
		}
	}
	return errors.Join(errs...)
}

func traceAll(paths []string) (all []string) {
	for _, path := range paths {
		dirs, _ := trace(path)
		all = append(all, dirs...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// HasDisk reports whether dir is the mount point of a disk, or of another directory.
func HasDisk(dir string) bool {
	all, _ := list()
	dirs, _ := trace(dir)
	return len(dirs) > 0 && hasDisk(all, dirs[len(dirs)-1])
}

// hasDisk reports whether something else is mounted at dir than dir itself, which the kubelet mounts to change its
// propagation, or the kernel's own file systems.
func hasDisk(all []*mountinfo.Info, dir string) bool {
	if top, _, _ := strings.Cut(dir[1:], "/"); top == "proc" || top == "dev" || top == "sys" || dir == "/run" {
		return false
	}
	return slices.ContainsFunc(all, func(m *mountinfo.Info) bool {
		return m.Mountpoint == dir && !slices.ContainsFunc(all, func(parent *mountinfo.Info) bool {
			return parent.ID == m.Parent && parent.Major == m.Major && parent.Minor == m.Minor &&
				filepath.Join(parent.Root, strings.TrimPrefix(dir, parent.Mountpoint)) == m.Root
		})
	})
}
