package volume

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"skiff/internal/host/mounts"
)

// Mounter mounts and unmounts file systems on the node.
type Mounter interface {
	Mount(source, target, fstype string, flags uintptr, data string) error
	Unmount(target string) error
	// IsMountPoint reports whether dir is a mount point. It returns false if dir does not exist.
	IsMountPoint(dir string) (bool, error)
	// MountsBelow returns the mount points at or below dir, deepest last.
	MountsBelow(dir string) ([]string, error)
}

// HostMounter is the Mounter for a real node.
type HostMounter struct{}

// Mount implements Mounter. If the kernel supports it, tmpfs mounts are excluded from swap, because
// they may contain secrets.
func (HostMounter) Mount(source, target, fstype string, flags uintptr, data string) error {
	if fstype == "tmpfs" && canKeepFromSwap() {
		data = strings.TrimPrefix(data+",noswap", ",")
	}
	if err := unix.Mount(source, target, fstype, flags, data); err != nil {
		return fmt.Errorf("mount %s at %s: %w", source, target, err)
	}
	return nil
}

// canKeepFromSwap reports whether tmpfs supports the option noswap (Linux 6.4).
var canKeepFromSwap = sync.OnceValue(func() bool {
	fd, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return unix.FsconfigSetFlag(fd, "noswap") == nil
})

// Unmount implements Mounter. A busy mount is detached, and disappears once it is no longer in use.
func (HostMounter) Unmount(target string) error {
	err := unix.Unmount(target, unix.UMOUNT_NOFOLLOW)
	if errors.Is(err, unix.EBUSY) {
		err = unix.Unmount(target, unix.UMOUNT_NOFOLLOW|unix.MNT_DETACH)
	}
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unmount %s: %w", target, err)
	}
	return nil
}

// UnmountWith unmounts with flags of umount(2).
func (HostMounter) UnmountWith(target string, flags int) error { return unix.Unmount(target, flags) }

// IsMountPoint implements Mounter.
func (h HostMounter) IsMountPoint(dir string) (bool, error) {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, dir, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT, 0, &st)
	switch {
	case errors.Is(err, unix.ENOENT):
		return false, nil
	case err == nil && st.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT != 0:
		return st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0, nil
	}
	// Kernels before 5.8 do not report this attribute.
	points, err := h.MountsBelow(dir)
	return slices.Contains(points, filepath.Clean(dir)), err
}

// MountsBelow implements Mounter.
func (HostMounter) MountsBelow(dir string) ([]string, error) {
	return mounts.At(dir)
}

// unmountBelow unmounts everything at or below dir, in reverse mount order.
func unmountBelow(m Mounter, dir string) error {
	points, err := m.MountsBelow(dir)
	if err != nil {
		return err
	}
	var errs []error
	for _, point := range slices.Backward(points) {
		errs = append(errs, m.Unmount(point))
	}
	return errors.Join(errs...)
}

// tmpfs mounts a tmpfs at dir unless dir is already a mount point.
func tmpfs(m Mounter, dir, options string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if is, err := m.IsMountPoint(dir); is || err != nil {
		return err
	}
	return m.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, options)
}
