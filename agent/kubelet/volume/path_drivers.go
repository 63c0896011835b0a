package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/container"
	"skiff/internal/protocol/compose"
	"skiff/internal/protocol/volumeapi"
)

// hostPathDriver provides persistent volumes of type hostPath. They are used in place.
type hostPathDriver struct{ guard guard }

// guard is Manager.guard.
type guard func(path string) (container.Volume, error)

func (hostPathDriver) Name() string { return "host-path" }

func (hostPathDriver) Supports(s *Source) bool {
	return s.Volume != nil && s.Volume.Spec.HostPath != nil
}

// ManagesGroup implements Driver. Like upstream's, it leaves the node's files alone.
func (hostPathDriver) ManagesGroup(*Source) bool { return false }

func (d hostPathDriver) SetUp(_ context.Context, s *Source) (container.Volume, error) {
	v, err := d.guard.locate(s, s.Volume.Spec.HostPath.Path)
	if err != nil {
		return v, err
	}
	// A container that has one part of a folder must not get others by a link.
	v.NoLinks = v.NoLinks || volumeapi.IsLocal(s.Volume) && volumeapi.FolderOf(s.Volume) != ""
	v.Writable = s.Volume.Annotations[compose.WritableAnnotation]
	return v, checkHostPath(&corev1.HostPathVolumeSource{Path: cmp.Or(v.Path, v.Device), Type: s.Volume.Spec.HostPath.Type}, v.NoLinks)
}

func (hostPathDriver) TearDown(context.Context, string) error { return nil }

// localDriver provides persistent volumes of type local: a directory or a device of this node, which
// is used in place, or the file system of a device.
type localDriver struct {
	mounter Mounter
	log     *slog.Logger
	guard   guard
}

func (localDriver) Name() string { return "local-volume" }

func (localDriver) Supports(s *Source) bool { return s.Volume != nil && s.Volume.Spec.Local != nil }

func (localDriver) ManagesGroup(*Source) bool { return true }

func (d localDriver) SetUp(ctx context.Context, s *Source) (container.Volume, error) {
	path := s.Volume.Spec.Local.Path
	v, err := d.guard.locate(s, path)
	if err != nil {
		return v, err
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return container.Volume{}, fmt.Errorf("path %q does not exist", path)
	case err != nil:
		return container.Volume{}, err
	case s.IsBlock() && !isBlockDevice(info):
		return container.Volume{}, fmt.Errorf("path %q is not a block device", path)
	case !s.IsBlock() && isBlockDevice(info):
		if err := checkDevice(v); err != nil {
			return container.Volume{}, err
		}
		return d.mount(ctx, s)
	case !s.IsBlock() && !info.IsDir():
		return container.Volume{}, fmt.Errorf("path %q is neither a directory nor a block device", path)
	case !s.IsBlock():
		return v, withDir(v, func(dir string) error { return d.show(s, dir) })
	}
	return v, nil
}

// show mounts a directory where upstream has it, and where backup tools look for it. It is read-only there, so that
// deleting the data directory does not reach volumes on other disks, unless Velero is about to restore it.
func (d localDriver) show(s *Source, dir string) error {
	if mounted, err := d.mounter.MountsBelow(s.Dir); err != nil || len(mounted) > 0 {
		return err
	}
	if err := os.MkdirAll(s.Dir, 0o750); err != nil {
		return err
	}
	if err := d.mounter.Mount(dir, s.Dir, "", unix.MS_BIND, ""); err != nil {
		return err
	}
	// Otherwise, mounts in the volume would appear here, and be unmounted with the pod.
	err := d.mounter.Mount("", s.Dir, "", unix.MS_PRIVATE, "")
	if !slices.ContainsFunc(s.Pod.Spec.InitContainers, func(c corev1.Container) bool { return c.Name == "restore-wait" }) {
		err = errors.Join(err, d.mounter.Mount("", s.Dir, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""))
	}
	return err
}

// LocalUsers returns the pods that have mounted the persistent volume of type local with this name, also before the start.
func (m *Manager) LocalUsers(name string) []types.UID {
	pods, _ := m.Pods() // then none can have been set up
	return slices.DeleteFunc(pods, func(pod types.UID) bool {
		dir := filepath.Join(m.dir(pod), volumesDir, driverPrefix+localDriver{}.Name(), name)
		if _, err := os.Lstat(dir); err != nil {
			return true
		}
		mounted, err := m.cfg.Mounter.MountsBelow(dir)
		return err == nil && len(mounted) == 0
	})
}

func isBlockDevice(info fs.FileInfo) bool {
	return info.Mode()&os.ModeDevice != 0 && info.Mode()&os.ModeCharDevice == 0
}

// mount mounts the file system of a device. The manager unmounts it.
func (d localDriver) mount(ctx context.Context, s *Source) (container.Volume, error) {
	local, dir := s.Volume.Spec.Local, filepath.Join(s.Dir, "mount")
	flags, _ := ParseMountOptions(s.MountOptions())
	disk := Disk{Device: local.Path, FSType: ptr.Deref(local.FSType, ""), ReadOnly: s.ReadOnly || flags&unix.MS_RDONLY != 0, Options: s.MountOptions()}
	return container.Volume{Path: dir, ReadOnly: disk.ReadOnly}, disk.Mount(ctx, d.mounter, dir, d.log)
}

func (localDriver) TearDown(context.Context, string) error { return nil }

func (g guard) locate(s *Source, path string) (v container.Volume, err error) {
	if v.Path = path; !volumeapi.IsLocal(s.Volume) { // Skiff's own have been checked
		v, err = g(path)
	}
	if s.IsBlock() {
		v, err = container.Volume{Device: v.Path, IsOfNode: v.IsOfNode}, cmp.Or(err, checkDevice(v))
	}
	v.ReadOnly = s.ReadOnly
	return v, err
}
