// Package dirwatch watches a directory in which users and other programs create files, and reports
// files once they are complete: closed after writing, or renamed into place.
//
//	w, err := dirwatch.New(dir, dirwatch.Written|dirwatch.Removed)
//	for {
//		names, err := w.Next()	// waits; then look at the directory
//	}
//
// It uses inotify directly, because portable libraries hide the event that a file was closed
// after writing.
package dirwatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Event is a kind of change, or a set of them.
type Event uint32

const (
	// Written is a file that was closed after writing, or renamed into the directory.
	Written Event = unix.IN_CLOSE_WRITE | unix.IN_MOVED_TO
	// Removed is a file that was deleted, or renamed out of the directory.
	Removed Event = unix.IN_DELETE | unix.IN_MOVED_FROM
	// Created is any new name. Links are complete as soon as they exist, files are not.
	Created Event = unix.IN_CREATE
	// Linked is Created without the files that have only this name.
	Linked Event = Created | onlyLinks

	onlyLinks Event = 1 << 12 // inotify does not use this bit
)

// ErrGone is returned once the directory itself was removed, renamed or unmounted.
var ErrGone = errors.New("the directory was removed")

// Watch watches one directory, without its subdirectories.
type Watch struct {
	file   *os.File
	fd     int // of file, whose method Fd would make reads block
	dir    string
	events Event
}

// New watches a directory, which must exist. Read the directory after that, so that nothing is
// missed.
func New(dir string, events Event) (*Watch, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("watch %s: %w", dir, err)
	}
	f := os.NewFile(uintptr(fd), "inotify")
	w := &Watch{f, fd, dir, events}
	if err := w.Add(dir); err != nil {
		f.Close()
		return nil, err
	}
	return w, nil
}

// Add watches a further directory, for events other than Linked. Next does not say which directory a name is
// in. Add must not be called after Close.
func (w *Watch) Add(dir string) error {
	if _, err := unix.InotifyAddWatch(w.fd, dir, uint32(w.events&^onlyLinks)|unix.IN_MOVE_SELF|unix.IN_ONLYDIR); err != nil {
		return fmt.Errorf("watch %s: %w", dir, err)
	}
	return nil
}

// Next waits for changes and returns the names of the files, possibly none. An empty name means that events
// were lost, and any file may have changed. After Close, the error is os.ErrClosed.
func (w *Watch) Next() ([]string, error) {
	var buf [4096]byte
	n, err := w.file.Read(buf[:])
	if err != nil {
		return nil, err
	}
	var names []string
	for rest := buf[:n]; len(rest) >= unix.SizeofInotifyEvent; {
		mask, size := binary.NativeEndian.Uint32(rest[4:]), binary.NativeEndian.Uint32(rest[12:])
		if mask&(unix.IN_IGNORED|unix.IN_MOVE_SELF|unix.IN_UNMOUNT) != 0 {
			return nil, ErrGone
		}
		name := string(bytes.TrimRight(rest[unix.SizeofInotifyEvent:unix.SizeofInotifyEvent+size], "\x00"))
		if mask&unix.IN_CREATE == 0 || w.events&onlyLinks == 0 || isLink(filepath.Join(w.dir, name)) {
			names = append(names, name)
		}
		rest = rest[unix.SizeofInotifyEvent+size:]
	}
	return names, nil
}

// isLink reports whether a name is a symbolic link, or one of several names of a file.
func isLink(path string) bool {
	var s unix.Stat_t
	return unix.Lstat(path, &s) == nil && (s.Mode&unix.S_IFMT == unix.S_IFLNK || s.Nlink > 1)
}

// Close stops the watch. A waiting Next returns.
func (w *Watch) Close() error { return w.file.Close() }

// BeingWritten reports whether a process has f open for writing, so that it may be incomplete. f
// must be open for reading only. If this cannot be determined, as on network file systems,
// BeingWritten returns false.
func BeingWritten(f *os.File) bool {
	conn, err := f.SyscallConn()
	if err != nil {
		return false
	}
	busy := false
	// A read lease is only granted if the file is not open for writing. It is released immediately.
	_ = conn.Control(func(fd uintptr) {
		_, err := unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_RDLCK)
		if busy = errors.Is(err, unix.EAGAIN); err == nil {
			_, _ = unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_UNLCK)
		}
	})
	return busy
}
