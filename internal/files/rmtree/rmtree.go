// Package rmtree removes directories whose contents pods have created. os.RemoveAll keeps a file
// open for each level of nested directories, so that a pod with many levels could use up the files
// that the process can open.
//
//	err := rmtree.Remove(dir)
package rmtree

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// maxDepth is the number of levels below which directories are moved up before they are removed.
	maxDepth = 32
	// batch is how many names are read from a directory at a time.
	batch = 1024
	// blockSize is the unit of unix.Stat_t.Blocks in bytes.
	blockSize = 512
)

// Remove removes path and everything below it. It succeeds if path does not exist. It never follows
// symbolic links, and does not delete what is mounted below path. If path itself is a mount point, it
// removes the contents, and returns EBUSY.
func Remove(path string) error { return RemoveCounting(path, nil) }

// RemoveCounting is like Remove. Unless freed is nil, it adds the disk space in bytes of what it removes below path,
// however deep that is. A file counts with its last hard link.
func RemoveCounting(path string, freed *int64) error {
	err := os.Remove(path)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	top, openErr := openDir(unix.AT_FDCWD, path)
	if errors.Is(openErr, unix.ENOTDIR) {
		return err
	}
	if openErr != nil {
		return openErr
	}
	defer top.Close()
	if err := (&remover{top, freed}).empty(top, 0); err != nil {
		return err
	}
	return os.Remove(path)
}

type remover struct {
	// top is the directory to which deep directories are moved.
	top *os.File
	// freed may be nil.
	freed *int64
}

// empty removes everything in a directory. File systems may skip entries while others are removed,
// so it reads the directory until nothing is left, or nothing can be removed.
func (r *remover) empty(dir *os.File, depth int) error {
	for {
		if removed, err := r.pass(dir, depth); !removed {
			return err
		}
		if _, err := dir.Seek(0, io.SeekStart); err != nil {
			return err
		}
	}
}

// pass tries to remove every entry of a directory once. It reports whether it removed any, and
// returns the first error.
func (r *remover) pass(dir *os.File, depth int) (removed bool, failed error) {
	for {
		names, err := dir.Readdirnames(batch)
		for _, name := range names {
			err := r.remove(dir, name, depth)
			failed = cmp.Or(failed, err)
			removed = removed || err == nil
		}
		if errors.Is(err, io.EOF) {
			return removed, failed
		}
		if err != nil {
			return false, err
		}
	}
}

// remove removes an entry of a directory, or moves it to the top.
func (r *remover) remove(dir *os.File, name string, depth int) error {
	at := int(dir.Fd())
	var st unix.Stat_t
	if r.freed != nil {
		_ = unix.Fstatat(at, name, &st, unix.AT_SYMLINK_NOFOLLOW) // Unlinkat reports errors
	}
	err := unix.Unlinkat(at, name, 0)
	if errors.Is(err, unix.EISDIR) || errors.Is(err, unix.EPERM) {
		if dirErr := unix.Unlinkat(at, name, unix.AT_REMOVEDIR); !errors.Is(dirErr, unix.ENOTDIR) {
			err = dirErr
		}
	}
	switch {
	case err == nil || errors.Is(err, unix.ENOENT):
		r.count(&st)
		return nil
	case !errors.Is(err, unix.ENOTEMPTY) && !errors.Is(err, unix.EEXIST):
		return &fs.PathError{Op: "remove", Path: name, Err: err}
	case depth == maxDepth:
		if err := unix.Renameat(at, name, int(r.top.Fd()), rand.Text()); err != nil {
			return &fs.PathError{Op: "rename", Path: name, Err: err}
		}
		return nil
	}
	child, err := openDir(at, name)
	if err != nil {
		return err
	}
	defer child.Close()
	if err := r.empty(child, depth+1); err != nil {
		return err
	}
	if err := unix.Unlinkat(at, name, unix.AT_REMOVEDIR); err != nil && !errors.Is(err, unix.ENOENT) {
		return &fs.PathError{Op: "remove", Path: name, Err: err}
	}
	r.count(&st)
	return nil
}

func (r *remover) count(removed *unix.Stat_t) {
	if r.freed != nil && (removed.Nlink == 1 || removed.Mode&unix.S_IFMT == unix.S_IFDIR) {
		*r.freed += removed.Blocks * blockSize
	}
}

func openDir(at int, name string) (*os.File, error) {
	fd, err := unix.Openat(at, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}
