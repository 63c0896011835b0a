package containerd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

// containerd needs some space on disk to start, and to save how containers have ended. When it starts, it also writes the
// status of each container to a new file in /run. If that fails, it forgets containers that keep running, while the
// kubelet starts others. So a running daemon reserves space in both places.

const (
	// startSpace is for the next start, and statusSpace for its temporary files in /run.
	startSpace  = 1 << 20
	statusSpace = 256 << 10
	// stopSpace is for containers that are stopped while the disk is full, each of which gets
	// spacePerStop.
	stopSpace    = 1 << 20
	spacePerStop = 32 << 10
	// reservedInodes is the number of empty files that are removed when a pod has used all inodes, inodesPerStop at a time.
	reservedInodes = 16
	inodesPerStop  = 2
)

func (l Layout) reservedSpaceFile() string { return filepath.Join(l.Root, "room") }
func (l Layout) reservedStateFile() string { return filepath.Join(l.State, "room") }

// freeDiskSpace releases the reserved space.
func (l Layout) freeDiskSpace() error {
	l.adjustInodes(reservedInodes)
	return errors.Join(atomicfile.Remove(l.reservedSpaceFile()), atomicfile.Remove(l.reservedStateFile()))
}

// freeSpaceToStop releases some of the reserved space if the disk is full. When there is space again, it is
// reserved again.
func (l Layout) freeSpaceToStop() error {
	l.adjustInodes(inodesPerStop)
	var disk unix.Statfs_t
	if err := unix.Statfs(l.Root, &disk); err != nil {
		return fmt.Errorf("free disk space of %s: %w", l.Root, err)
	}
	reserved, err := os.Stat(l.reservedSpaceFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the daemon is starting, or the disk was full then
	}
	if err != nil {
		return err
	}
	switch free := disk.Bavail * uint64(disk.Bsize); { // the types differ between architectures
	case free < 2*spacePerStop && reserved.Size() >= startSpace+spacePerStop && l.isFullForRoot():
		return os.Truncate(l.reservedSpaceFile(), reserved.Size()-spacePerStop)
	case free > 16*(startSpace+stopSpace) && reserved.Size() < startSpace+stopSpace:
		return l.reserveDiskSpace()
	}
	return nil
}

// isFullForRoot reports whether the space for a stop cannot be allocated. Statfs cannot tell: the free blocks of ext4 include
// some that nobody gets, and the available ones leave out those of root.
func (l Layout) isFullForRoot() bool {
	fd, err := unix.Open(l.Root, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return true
	}
	defer unix.Close(fd)
	return unix.Fallocate(fd, 0, 0, 2*spacePerStop) != nil
}

// adjustInodes releases reserved inodes until a number of them is free, or reserves them if there are plenty.
func (l Layout) adjustInodes(wanted uint64) {
	var disk unix.Statfs_t
	if unix.Statfs(l.Root, &disk) != nil || disk.Files == 0 { // there is no limit
		return
	}
	for i, free := 0, uint64(disk.Ffree); i < reservedInodes; i++ {
		switch path := fmt.Sprint(l.reservedSpaceFile(), "-", i); {
		case free > 16*reservedInodes:
			_ = unix.Mknod(path, unix.S_IFREG|0o600, 0) // it mostly exists
		case free < wanted && os.Remove(path) == nil:
			free++
		}
	}
}

// makeRoomForExits lets the database record that a container has ended, also on a full disk.
func (c *Config) makeRoomForExits() {
	if err := c.freeSpaceToStop(); err != nil {
		c.Logger.Warn("cannot free reserved disk space to save the exit code of a container", "err", err)
	}
}

// reserveDiskSpace reserves the space again.
func (l Layout) reserveDiskSpace() error {
	return errors.Join(reserve(l.reservedSpaceFile(), startSpace+stopSpace), reserve(l.reservedStateFile(), statusSpace))
}

// reserve writes data only if the file system does not support fallocate.
func reserve(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, size)
	if errors.Is(err, unix.EOPNOTSUPP) {
		_, err = f.Write(make([]byte, size))
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("reserve disk space: %w", err)
	}
	return nil
}
