package paths

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrPlanted follows the path of a link that is not followed.
var ErrPlanted = errors.New("is a symbolic link that a container may have made: if it is yours, mount its target instead")

// Held is the descriptor of a file or directory, opened with O_PATH. Whatever acts on a path that containers can
// change holds it first, and uses only the result: a link can be swapped in between any check and the next use of a name.
type Held int

// Hold opens an absolute, clean path without following any link, for which it returns ErrPlanted.
func Hold(path string) (Held, error) { return hold(path, false) }

// HoldOrCreate is like Hold, but creates what is missing as directories.
func HoldOrCreate(path string) (Held, error) { return hold(path, true) }

// Path returns a path that leads to what is held, also for other processes of root. It is valid until Close.
func (h Held) Path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), h) }

// Dir is like Path for a directory, and can be opened with O_NOFOLLOW.
func (h Held) Dir() string { return h.Path() + "/." }

// Close closes the descriptor.
func (h Held) Close() { unix.Close(int(h)) }

func hold(path string, create bool) (Held, error) {
	fd, at := unix.AT_FDCWD, ""
	for name := range strings.SplitSeq(path, "/") {
		name = cmp.Or(name, "/")
		next, err := openEntry(fd, name, create)
		unix.Close(fd)
		if fd, at = next, filepath.Join(at, name); errors.Is(err, ErrPlanted) {
			return -1, fmt.Errorf("%s %w", at, err)
		} else if err != nil {
			return -1, &os.PathError{Op: "open", Path: at, Err: err}
		}
	}
	return Held(fd), nil
}

func openEntry(dir int, name string, create bool) (int, error) {
	const flags = unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC
	fd, err := unix.Openat(dir, name, flags|unix.O_DIRECTORY, 0) // which triggers an automount
	if errors.Is(err, unix.ENOENT) && create {
		if err := unix.Mkdirat(dir, name, 0o755); err != nil && !errors.Is(err, unix.EEXIST) {
			return -1, err
		}
	} else if !errors.Is(err, unix.ENOTDIR) {
		return fd, err
	}
	if fd, err = unix.Openat(dir, name, flags, 0); err != nil {
		return -1, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT == unix.S_IFLNK {
		unix.Close(fd)
		return -1, cmp.Or(err, ErrPlanted)
	}
	return fd, nil
}

// MkdirAll is os.MkdirAll for an absolute, clean path, with mode 0755 and without following any link.
func MkdirAll(path string) error {
	h, err := HoldOrCreate(path)
	if err == nil {
		h.Close()
	}
	return err
}
