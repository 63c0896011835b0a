// Package diskusage measures the disk space that files of pods occupy. It needs little memory, however
// many files a pod has created.
//
//	usage, err := diskusage.Of(ctx, dir)
package diskusage

import (
	"context"
	"errors"
	"io"
	"math"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxDepth is the number of levels of directories whose files are counted, because a file is open for each of them.
	// A deeper directory counts as much as a very large file. Otherwise, a pod could hide files there. No program needs as
	// many levels.
	maxDepth = 200
	tooDeep  = 1 << 40
	// batch is how many names are read from a directory at a time.
	batch = 1024
	// blockSize is the unit of unix.Stat_t.Blocks in bytes.
	blockSize = 512
)

// FreeTimeout is how long to wait for the space of deleted files. They stop counting before their blocks are free: ext4 frees
// these at the end of unlink, XFS in the background, and btrfs with a later commit. An open file or a snapshot keeps them.
const FreeTimeout = 2 * time.Minute

// Usage is the disk space that files occupy, and their number.
type Usage struct{ Bytes, Inodes int64 }

// Of returns the usage of a file, or of a directory and everything below it, except for what is mounted
// there. Pods may change the files at the same time: what does not exist does not count. With an error, the usage is that of
// the files that could be read until then.
func Of(ctx context.Context, path string) (Usage, error) {
	var s sum
	err := s.add(ctx, unix.AT_FDCWD, path, 0)
	return Usage{Bytes: int64(math.Round(s.bytes)), Inodes: int64(math.Round(s.inodes))}, err
}

// sum adds up the usage of files.
type sum struct{ bytes, inodes float64 }

// add adds a file in the directory at, and everything below it.
func (s *sum) add(ctx context.Context, at int, name string, depth int) error {
	var st unix.Stat_t
	if err := unix.Fstatat(at, name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return ignoreGone("stat", name, err)
	}
	isDir := st.Mode&unix.S_IFMT == unix.S_IFDIR
	s.count(&st, isDir)
	if isDir && depth == maxDepth {
		s.bytes, s.inodes = s.bytes+tooDeep, s.inodes+tooDeep/4096
	}
	if !isDir || depth == maxDepth {
		return nil
	}
	fd, err := openDir(at, name, depth == 0)
	if errors.Is(err, unix.EXDEV) {
		return nil // a mount point
	}
	if err != nil {
		return ignoreGone("open", name, err)
	}
	dir := os.NewFile(uintptr(fd), name)
	defer dir.Close()
	return s.addAll(ctx, dir, depth+1)
}

// count adds a single file. Each of a file's hard links counts for a part of it, so that there is no need
// to remember which files were added.
func (s *sum) count(st *unix.Stat_t, isDir bool) {
	links := 1.0
	if !isDir {
		links = max(float64(st.Nlink), 1)
	}
	s.bytes += float64(st.Blocks) * blockSize / links
	s.inodes += 1 / links
}

// addAll adds everything in a directory.
func (s *sum) addAll(ctx context.Context, dir *os.File, depth int) error {
	for ctx.Err() == nil {
		names, err := dir.Readdirnames(batch)
		for _, name := range names {
			if err := s.add(ctx, int(dir.Fd()), name, depth); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// openDir opens a directory. Unless crossMounts is set, it returns EXDEV for a mount point.
func openDir(at int, name string, crossMounts bool) (int, error) {
	how := unix.OpenHow{Flags: unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC}
	if !crossMounts {
		how.Resolve = unix.RESOLVE_NO_XDEV
	}
	fd, err := unix.Openat2(at, name, &how)
	if errors.Is(err, unix.ENOSYS) { // before Linux 5.6, files in mounts count as well
		fd, err = unix.Openat(at, name, int(how.Flags), 0)
	}
	return fd, err
}

// ignoreGone returns nil if a file was removed, or replaced by one of another type.
func ignoreGone(op, name string, err error) error {
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil
	}
	return &os.PathError{Op: op, Path: name, Err: err}
}
