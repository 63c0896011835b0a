package runstate

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ErrRunning is returned if another process is publishing its state in the directory.
var ErrRunning = errors.New("another skiff is running")

func lockFile(dir string) string { return filepath.Join(dir, "state.lock") }

// wholeFile is a write lock. Unlike flock(2), such a lock of an open file (F_OFD_SETLK) can be
// tested without taking it, so that a reader never gets in the way of a process that starts.
func wholeFile() *unix.Flock_t { return &unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart} }

// lock locks the directory's state until the file is closed or the process exits.
func lock(dir string) (*os.File, error) {
	f, err := os.OpenFile(lockFile(dir), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, wholeFile())
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		err = ErrRunning
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", lockFile(dir), err), f.Close())
	}
	return f, nil
}

// locked reports whether a process has locked the directory's state.
func locked(dir string) (bool, error) {
	f, err := os.Open(lockFile(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	l := wholeFile()
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, l); err != nil {
		return false, fmt.Errorf("test the lock of %s: %w", lockFile(dir), err)
	}
	return l.Type != unix.F_UNLCK, nil
}
