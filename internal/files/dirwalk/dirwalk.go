// Package dirwalk visits the files in a directory that pods write to. Directories can be nested as deeply as the file
// system allows: only a few of them are open at a time.
//
//	err := dirwalk.Walk(dir, func(at int, name string, st *unix.Stat_t) error { ... })
package dirwalk

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// maxOpen is the number of parent directories that stay open. Others are found again through "..".
	maxOpen = 32
	// maxDepth limits the memory, of which each level needs some.
	maxDepth = 100_000
)

// ErrMoved means that a directory was moved while it was visited.
var ErrMoved = errors.New("a directory was moved at the same time")

// Visit handles a file. at is its directory, and st its status.
type Visit func(at int, name string, st *unix.Stat_t) error

// Walk calls visit for everything below dir, directories before what they contain. It never follows symbolic links, and
// skips what is removed in the meantime. If dir is not a directory, there is nothing to visit.
func Walk(dir string, visit Visit) error {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	if err != nil {
		return &os.PathError{Op: "open", Path: dir, Err: err}
	}
	w := walker{fd: fd, visit: visit}
	defer w.close()
	for {
		found, err := w.read()
		if err != nil {
			return err
		}
		if found {
			continue
		}
		if len(w.parents) == 0 {
			return nil
		}
		if err := w.leave(); err != nil {
			return err
		}
	}
}

type walker struct {
	// fd is the current directory.
	fd      int
	parents []parent
	visit   Visit
	// buffer is small, because the entries after a directory are read again when the walk returns from it.
	buffer [4096]byte
}

// parent is a directory to which the walk returns.
type parent struct {
	fd       int // -1 if closed
	dev, ino uint64
	// next is the position of the next entry.
	next int64
}

func (w *walker) close() {
	unix.Close(w.fd)
	for _, p := range w.parents {
		if p.fd >= 0 {
			unix.Close(p.fd)
		}
	}
}

// read visits the next entries of the current directory, up to the first directory, which it enters. It returns false if
// there are no more.
func (w *walker) read() (bool, error) {
	n, err := unix.Getdents(w.fd, w.buffer[:])
	if err != nil {
		return false, fmt.Errorf("read directory: %w", err)
	}
	for rest := w.buffer[:n]; len(rest) > 0; {
		var e entry
		e, rest = nextEntry(rest)
		if e.name == "." || e.name == ".." {
			continue
		}
		entered, err := w.entry(e)
		if entered || err != nil {
			return true, err
		}
	}
	return n > 0, nil
}

// entry visits an entry. It reports whether this is a directory that it has entered.
func (w *walker) entry(e entry) (entered bool, err error) {
	var st unix.Stat_t
	if err := unix.Fstatat(w.fd, e.name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return false, ignoreGone("stat", e.name, err)
	}
	if err := w.visit(w.fd, e.name, &st); err != nil {
		return false, ignoreGone("visit", e.name, err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR {
		return false, nil
	}
	if len(w.parents) == maxDepth {
		return false, fmt.Errorf("%s: more than %d levels of directories", e.name, maxDepth)
	}
	child, err := unix.Openat(w.fd, e.name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, ignoreGone("open", e.name, err)
	}
	if err := unix.Fstat(w.fd, &st); err != nil {
		unix.Close(child)
		return false, err
	}
	p := parent{fd: w.fd, dev: uint64(st.Dev), ino: st.Ino, next: e.next}
	if len(w.parents) >= maxOpen {
		unix.Close(p.fd)
		p.fd = -1
	}
	w.parents, w.fd = append(w.parents, p), child
	return true, nil
}

// leave returns to the parent of the current directory.
func (w *walker) leave() error {
	last := len(w.parents) - 1
	p := w.parents[last]
	if p.fd < 0 {
		if err := p.reopen(w.fd); err != nil {
			return err
		}
	}
	unix.Close(w.fd)
	w.fd, w.parents = p.fd, w.parents[:last]
	_, err := unix.Seek(w.fd, p.next, unix.SEEK_SET)
	return err
}

func (p *parent) reopen(child int) error {
	fd, err := unix.Openat(child, "..", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("return to the parent directory: %w", err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || uint64(st.Dev) != p.dev || st.Ino != p.ino {
		unix.Close(fd)
		return errors.Join(ErrMoved, err)
	}
	p.fd = fd
	return nil
}

// ignoreGone returns nil if a file was removed, or replaced by one of another type.
func ignoreGone(op, name string, err error) error {
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil
	}
	return &os.PathError{Op: op, Path: name, Err: err}
}
