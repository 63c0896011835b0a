package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	apievents "github.com/containerd/containerd/api/events"
	"github.com/containerd/containerd/v2/core/events"
	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

// containerd writes the state of a container to a new file when the container ends, and the states of all
// containers when it starts. On a full disk it fails: after a start, it has forgotten containers that keep
// running while the kubelet starts others, and a container that has ended counts as running forever, so that its
// pod cannot be deleted. To prevent this, a running daemon reserves disk space.

const (
	// startSpace is enough for the temporary files of about 200 containers at the next start.
	startSpace = 1 << 20
	// stopSpace is for containers that are stopped while the disk is full, each of which gets
	// spacePerStop.
	stopSpace    = 1 << 20
	spacePerStop = 32 << 10
	// reservedInodes is the number of empty files that are removed when a pod has used all inodes, inodesPerStop at a time.
	reservedInodes = 16
	inodesPerStop  = 2
)

func (l Layout) reservedSpaceFile() string { return filepath.Join(l.Root, "room") }

// freeDiskSpace releases the reserved space.
func (l Layout) freeDiskSpace() error {
	l.adjustInodes(reservedInodes)
	return atomicfile.Remove(l.reservedSpaceFile())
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

// makeRoomToStop lets containerd record that a container has ended, also on a full disk.
func (c *Config) makeRoomToStop() {
	if err := c.freeSpaceToStop(); err != nil {
		c.Logger.Warn("cannot free reserved disk space to stop a container", "err", err)
	}
}

// roomMaker is an events.Publisher that makes room when a container has exited. Until then, the container itself
// may take what is freed.
type roomMaker struct {
	events.Publisher
	cfg *Config
}

// Publish implements events.Publisher.
func (r roomMaker) Publish(ctx context.Context, topic string, event events.Event) error {
	if exit, ok := event.(*apievents.TaskExit); ok && exit.ID == exit.ContainerID {
		r.cfg.makeRoomToStop()
	}
	return r.Publisher.Publish(ctx, topic, event)
}

// reserveDiskSpace reserves the space again. It writes data only if the file system does not
// support fallocate.
func (l Layout) reserveDiskSpace() error {
	f, err := os.OpenFile(l.reservedSpaceFile(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, startSpace+stopSpace)
	if errors.Is(err, unix.EOPNOTSUPP) {
		_, err = f.Write(make([]byte, startSpace+stopSpace))
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("reserve disk space: %w", err)
	}
	return nil
}
