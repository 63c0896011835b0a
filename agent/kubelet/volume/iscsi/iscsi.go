// Package iscsi provides volumes of type iscsi: disks that another machine provides over the network. It
// needs no programs such as iscsid or iscsiadm, see package initiator.
//
// Volumes with the same target and credentials share a session. It ends with the last of them. A pod's
// directory for such a volume contains:
//
//	iscsi.json   the session and the disk, for TearDown
//	mount        the file system
package iscsi

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/iscsi/initiator"
	"skiff/internal/kube/volumes"
)

const mountName = "mount"

// Sessions provides the disks of targets. *initiator.Initiator implements it.
type Sessions interface {
	Disk(ctx context.Context, t *initiator.Target, lun int) (device string, err error)
	// Device returns the device of a disk that Disk has found earlier, "" if there is none.
	Device(id string, lun int) string
	// RemoveDisk removes a disk from the node, if force is true without waiting for the target.
	RemoveDisk(id string, lun int, force bool) error
	Logout(ctx context.Context, id string) error
}

// Secrets returns secrets with credentials.
type Secrets interface {
	Secret(ctx context.Context, namespace, name string) (*corev1.Secret, error)
}

// Mounter mounts file systems on the node.
type Mounter interface {
	Mount(source, target, fstype string, flags uintptr, data string) error
	// UnmountWith unmounts with flags of umount(2).
	UnmountWith(target string, flags int) error
	IsMountPoint(dir string) (bool, error)
}

// Config configures a Driver. All fields are required.
type Config struct {
	NodeName string
	// PodsDir contains a directory per pod UID.
	PodsDir  string
	Secrets  Secrets
	Mounter  Mounter
	Sessions Sessions
	// WaitForNode waits until ok returns true for the Node object.
	WaitForNode func(ctx context.Context, ok func(*corev1.Node) bool) error
	// InUseChanged is called when the result of VolumesInUse has changed.
	InUseChanged func()
	Log          *slog.Logger
}

// Driver implements volume.Driver.
type Driver struct {
	cfg Config
	// patience is how long a target has to accept the data that is not written yet.
	patience time.Duration
	// locks has a lock for each target.
	locks volume.Locks
	inUse volume.AttachedInUse
}

// New returns a Driver.
func New(cfg Config) *Driver {
	d := &Driver{cfg: cfg, patience: 30 * time.Second}
	records, _ := d.others("") // if one cannot be read, neither can its volume be used
	for _, r := range records {
		if r.Attached != "" {
			d.inUse.Add(r.Attached)
		}
	}
	return d
}

// Name implements volume.Driver.
func (*Driver) Name() string { return "iscsi" }

// Supports implements volume.Driver.
func (*Driver) Supports(s *volume.Source) bool {
	return s.Volume != nil && s.Volume.Spec.ISCSI != nil || s.Inline != nil && s.Inline.ISCSI != nil
}

// ManagesGroup implements volume.Driver.
func (*Driver) ManagesGroup(*volume.Source) bool { return true }

// SetUp implements volume.Driver.
func (d *Driver) SetUp(ctx context.Context, s *volume.Source) (container.Volume, error) {
	v := specOf(s)
	if ready, ok, err := d.resume(s, v); err != nil || ok {
		return ready, err
	}
	target, err := d.target(ctx, v)
	if err != nil {
		return container.Volume{}, err
	}
	r := &record{Target: target.Name, Session: target.ID, LUN: int(v.Lun), Namespace: s.Pod.Namespace}
	if s.Volume != nil {
		r.Attached = volumes.CSIName(volumes.Attachable(s.Volume))
	}
	if err := d.reserve(ctx, s.Dir, r); err != nil {
		return container.Volume{}, err
	}
	unlock, err := d.locks.Lock(ctx, target.Name)
	if err != nil {
		return container.Volume{}, err
	}
	defer unlock()
	device, err := d.cfg.Sessions.Disk(ctx, target, int(v.Lun))
	if err != nil {
		return container.Volume{}, err
	}
	if !s.IsBlock() {
		disk := volume.Disk{Device: device, FSType: v.FSType, ReadOnly: isReadOnly(s, v), Options: s.MountOptions()}
		if err := disk.Mount(ctx, d.cfg.Mounter, filepath.Join(s.Dir, mountName), d.cfg.Log); err != nil {
			return container.Volume{}, err
		}
	}
	return located(s, v, device), nil
}

// resume returns the volume if it is still there after a restart of the node's process. This must work without
// the target and the API server. ok is false if the volume must be set up.
func (d *Driver) resume(s *volume.Source, v *spec) (ready container.Volume, ok bool, err error) {
	r, err := readRecord(s.Dir)
	if err != nil || r == nil {
		return ready, false, err
	}
	device := d.cfg.Sessions.Device(r.Session, r.LUN)
	mounted, err := d.cfg.Mounter.IsMountPoint(filepath.Join(s.Dir, mountName))
	if err != nil || device == "" || !mounted && !s.IsBlock() {
		return ready, false, err
	}
	return located(s, v, device), true, nil
}

func located(s *volume.Source, v *spec, device string) container.Volume {
	if s.IsBlock() {
		return container.Volume{Device: device, ReadOnly: s.ReadOnly || v.ReadOnly}
	}
	return container.Volume{Path: filepath.Join(s.Dir, mountName), ReadOnly: isReadOnly(s, v)}
}

func isReadOnly(s *volume.Source, v *spec) bool {
	flags, _ := volume.ParseMountOptions(s.MountOptions())
	return s.ReadOnly || v.ReadOnly || flags&unix.MS_RDONLY != 0
}

// TearDown implements volume.Driver. If the target does not answer, the data that is not written yet is lost.
func (d *Driver) TearDown(ctx context.Context, dir string) error {
	r, err := readRecord(dir)
	if err != nil || r == nil {
		return err
	}
	unlock, err := d.locks.Lock(ctx, r.Target)
	if err != nil {
		return err
	}
	defer unlock()
	written, err := d.unmount(ctx, filepath.Join(dir, mountName))
	if err != nil {
		return err
	}
	others, err := d.others(dir)
	if err != nil {
		return err
	}
	sessionUsed := slices.ContainsFunc(others, func(o *record) bool { return o.Session == r.Session })
	if !slices.ContainsFunc(others, func(o *record) bool { return o.Session == r.Session && o.LUN == r.LUN }) {
		written = written && d.removeDisk(ctx, r, false)
		if !written && sessionUsed {
			// Another node may use the disk soon. Changes must not reach it once the target answers again.
			d.removeDisk(ctx, r, true)
		}
	}
	if !written {
		d.cfg.Log.Warn("an iSCSI target is not responding, so changes to a volume are lost", "volume", filepath.Base(dir))
	}
	if !sessionUsed {
		if err := d.cfg.Sessions.Logout(ctx, r.Session); err != nil {
			return err
		}
	}
	// Without the record, nothing would end the session, so it is removed last.
	if err := removeRecord(dir); err != nil {
		return err
	}
	d.release(r, others)
	return nil
}

// unmount waits until the file system is written and unmounted, as long as its patience lasts. After that, the
// kernel continues on its own.
func (d *Driver) unmount(ctx context.Context, dir string) (written bool, err error) {
	if mounted, err := d.cfg.Mounter.IsMountPoint(dir); err != nil || !mounted {
		return err == nil, err
	}
	result := make(chan error, 1)
	if within(ctx, d.patience, func() {
		syncFS(dir) // a program with its own mounts may still have this one
		err := d.cfg.Mounter.UnmountWith(dir, unix.UMOUNT_NOFOLLOW)
		if errors.Is(err, unix.EBUSY) {
			err = d.cfg.Mounter.UnmountWith(dir, unix.UMOUNT_NOFOLLOW|unix.MNT_DETACH)
		}
		result <- err
	}) {
		return true, <-result
	}
	within(ctx, time.Second, func() { _ = d.cfg.Mounter.UnmountWith(dir, unix.UMOUNT_NOFOLLOW|unix.MNT_DETACH) })
	return false, nil
}

func syncFS(dir string) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	_ = unix.Syncfs(fd)
	unix.Close(fd)
}

// removeDisk reports whether the target has saved its cache in time.
func (d *Driver) removeDisk(ctx context.Context, r *record, force bool) bool {
	return within(ctx, d.patience, func() {
		if err := d.cfg.Sessions.RemoveDisk(r.Session, r.LUN, force); err != nil {
			d.cfg.Log.Warn("cannot remove the disk of an iSCSI target", "err", err)
		}
	})
}

// within runs fn, and reports whether it returned in time. The kernel may keep fn waiting for longer.
func within(ctx context.Context, limit time.Duration, fn func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		fn()
	}()
	select {
	case <-done:
		return true
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return false
}
