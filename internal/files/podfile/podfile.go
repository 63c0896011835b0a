// Package podfile safely opens files that an image or a pod controls.
//
// Such a file may be a device with side effects when opened, a pipe without a writer, a link to a
// file of the node, or larger than the available memory. So each function first gets a descriptor that
// only refers to the file (O_PATH), checks its type, and then opens that very file through /proc.
// test/structure lists all other places that open files on a node, each with its reason.
package podfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

var (
	// ErrTooLarge is returned if a file exceeds the limit.
	ErrTooLarge = errors.New("file is too large")
	// ErrIrregular is returned for a file of another type than the function accepts.
	ErrIrregular = errors.New("not a regular file")
)

// Read returns the content of the regular file name in the directory dir. It does not follow links out of
// dir. It returns ErrTooLarge if the file has more than limit bytes.
func Read(dir, name string, limit int64) ([]byte, error) {
	fd, err := locate(dir, name)
	if err != nil {
		return nil, err
	}
	f, err := reopen(fd, name, false)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%s: %w: over %d bytes", name, ErrTooLarge, limit)
	}
	return data, err
}

// Head returns at most the first limit bytes of the file that Open opens.
func Head(path string, limit int64) ([]byte, error) {
	f, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit))
}

// Open opens the regular file at path for reading. It follows links, so pods must not have write access to
// the file's directory.
func Open(path string) (*os.File, error) { return openAt(unix.AT_FDCWD, path, 0) }

// OpenEntry opens an entry of a directory for reading, if it is a regular file and not a link to one.
func OpenEntry(dir *os.File, name string) (*os.File, error) {
	return openAt(int(dir.Fd()), name, unix.O_NOFOLLOW)
}

func openAt(at int, name string, flags int) (*os.File, error) {
	fd, err := unix.Openat(at, name, unix.O_PATH|unix.O_CLOEXEC|flags, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return reopen(fd, name, false)
}

// OpenBelow opens a regular file or a directory below dir for reading. It does not follow links out of dir.
func OpenBelow(dir, name string) (*os.File, error) {
	fd, err := locate(dir, name)
	if err != nil {
		return nil, err
	}
	return reopen(fd, name, true)
}

// locate returns an O_PATH descriptor of a file of any type below dir, which the caller must close. It does not
// follow absolute links, nor those that lead out of dir.
func locate(dir, name string) (int, error) {
	at, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	defer unix.Close(at)
	fd, err := unix.Openat2(at, name, &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_MAGICLINKS,
	})
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EAGAIN) { // the latter after any rename on the box
		return LocateSlowly(dir, name)
	}
	if err != nil {
		return -1, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return fd, nil
}

// maxLinks is how many links in a row LocateSlowly follows.
const maxLinks = 8

// LocateSlowly returns an O_PATH descriptor like openat2 with RESOLVE_BENEATH, which kernels before 5.6 lack.
func LocateSlowly(dir, name string) (int, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return -1, err
	}
	defer root.Close()
	for range maxLinks {
		// With O_PATH, a link at the end of the path is not followed.
		target, err := root.Readlink(name)
		if err != nil {
			return locateNoLink(root, name)
		}
		if filepath.IsAbs(target) {
			return -1, &fs.PathError{Op: "open", Path: name, Err: unix.EXDEV}
		}
		parent, _ := filepath.Split(name)
		name = parent + target
	}
	return -1, &fs.PathError{Op: "open", Path: name, Err: unix.ELOOP}
}

func locateNoLink(root *os.Root, name string) (int, error) {
	f, err := root.OpenFile(name, unix.O_PATH, 0)
	if err != nil {
		return -1, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Mode()&fs.ModeSymlink != 0 { // a pod has just replaced it
		return -1, &fs.PathError{Op: "open", Path: name, Err: unix.ELOOP}
	}
	return unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
}

// reopen opens the file of an O_PATH descriptor for reading, if it is a regular file or, with dirs, a directory. It
// closes fd.
func reopen(fd int, name string, dirs bool) (*os.File, error) {
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return nil, &fs.PathError{Op: "stat", Path: name, Err: err}
	}
	if kind := st.Mode & unix.S_IFMT; kind != unix.S_IFREG && !(dirs && kind == unix.S_IFDIR) {
		return nil, &fs.PathError{Op: "open", Path: name, Err: ErrIrregular}
	}
	// Without O_NONBLOCK, a pod that has a lease on the file could hold this up for 45 seconds.
	opened, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", fd), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(opened), name), nil
}
