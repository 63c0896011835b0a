// Package prealloc gives files disk space before they need it. Such space belongs to the file, so no other
// process can take it, not even one of root. Nothing but metadata is written.
//
//	err := prealloc.Grow(path, 8<<20)
package prealloc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// slack is how many bytes are left to others. The container runtime frees a little of a full disk to stop containers.
	slack = 2 << 20
	// noCOW is FS_NOCOW_FL in linux/fs.h.
	noCOW = 0x00800000
)

// IsFull reports whether err comes from a full disk.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// Check returns an error that wraps ENOSPC unless the disk with dir can spare size bytes. An allocation that fails would
// take all free space, at least for a moment.
func Check(dir string, size int64) error {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil || disk.Blocks == 0 {
		return nil
	}
	free := disk.Bfree // with the blocks for root
	if uint32(disk.Type) == unix.BTRFS_SUPER_MAGIC {
		free = disk.Bavail // without those for metadata
	}
	if int64(free)*int64(disk.Bsize) < size+slack {
		return fmt.Errorf("reserve %d bytes in %s: %w", size, dir, unix.ENOSPC)
	}
	return nil
}

// Allocated returns up to how many bytes a file can be written without further space.
func Allocated(info os.FileInfo) int64 {
	return max(info.Sys().(*syscall.Stat_t).Blocks*512, info.Size()) // a compressed file has fewer blocks than bytes
}

// Grow makes sure that the file at path can be written up to size bytes. Its length stays the same. On file systems
// that cannot allocate in advance, Grow only checks that there is enough free space.
func Grow(path string, size int64) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	has := Allocated(info)
	if has >= size {
		return nil
	}
	if err := Check(filepath.Dir(path), size-has); err != nil {
		return err
	}
	f, err := OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, info.Size(), size-info.Size())
	if IsFull(err) {
		return fmt.Errorf("reserve %d bytes for %s: %w", size, path, err)
	}
	return nil
}

// OpenFile is like os.OpenFile, but makes Btrfs overwrite a new file in place. Otherwise, each write would need new
// space.
func OpenFile(path string, flag int, perm os.FileMode) (*os.File, error) {
	f, err := os.OpenFile(path, flag, perm)
	if err != nil || flag&os.O_CREATE == 0 {
		return f, err
	}
	var disk unix.Statfs_t
	if fd := int(f.Fd()); unix.Fstatfs(fd, &disk) == nil && uint32(disk.Type) == unix.BTRFS_SUPER_MAGIC {
		if flags, err := unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS); err == nil && flags&noCOW == 0 {
			_ = unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, int(flags|noCOW)) // it has no effect on a file with data
		}
	}
	return f, nil
}
