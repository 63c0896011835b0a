package volume

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
)

// Source is a volume that needs a driver: a persistent volume, or a volume that the pod itself
// defines, such as nfs, iscsi or csi.
type Source struct {
	Pod *corev1.Pod
	// Name is the name of the volume in the pod.
	Name string
	// Claim and Volume are nil for a volume that the pod defines. Inline is nil for a persistent
	// volume.
	Claim  *corev1.PersistentVolumeClaim
	Volume *corev1.PersistentVolume
	Inline *corev1.VolumeSource
	// ReadOnly is true if the pod may only read the volume.
	ReadOnly bool
	// Dir belongs to this volume of this pod: <pods>/<UID>/volumes/kubernetes.io~DRIVER/NAME, or
	// volumeDevices instead of volumes for a block device. NAME is the name of the persistent volume,
	// or of the volume in the pod. SetUp creates it if it needs it.
	Dir string
}

// ErrAtLimit is returned by a driver if the node cannot have another of its volumes. A pod that has not run yet is
// then rejected, so that its controller can create one for another node.
var ErrAtLimit = errors.New("the node has reached its volume attachment limit")

// Driver provides volumes of one type.
//
// The manager does what all drivers have in common: it reads the claim and the persistent volume and
// checks that they belong together, sets the files' group, reports errors in events, retries, and
// gives up waiting for a call that hangs. It never calls a driver twice at the same time for the same
// Source.Dir.
//
// All methods are idempotent. They are called again after a failure, and after a restart of the node.
type Driver interface {
	// Name is the name of the driver in paths, such as "nfs" or "csi".
	Name() string
	// Supports reports whether the driver provides this volume. Dir is not set yet.
	Supports(s *Source) bool
	// ManagesGroup reports whether the manager must change the files' group to the pod's fsGroup. It is called
	// after SetUp.
	ManagesGroup(s *Source) bool
	// SetUp mounts the volume and returns where it is. It is called once for a pod, and once more after
	// a restart of the node.
	SetUp(ctx context.Context, s *Source) (container.Volume, error)
	// TearDown undoes SetUp, also if that failed or was interrupted. It is only called if dir exists. The pod and its objects may no
	// longer exist, so everything that TearDown needs must be in files in dir, which is Source.Dir. The
	// manager removes these files, after it has unmounted what is left in dir.
	TearDown(ctx context.Context, dir string) error
}

// Refresher is a Driver whose volumes need attention while pods use them.
type Refresher interface {
	// RefreshPeriod returns how often Refresh must be called for a volume that is set up, 0 for never.
	RefreshPeriod(s *Source) time.Duration
	// Refresh brings a volume up to date. If it fails, the pod keeps using the volume as it is.
	Refresh(ctx context.Context, s *Source) error
}

// OnlyMounter is a Driver whose SetUp does nothing but mount at Source.Dir. If the mount hangs when the pod ends, the
// manager removes the directory. The kernel then refuses the mount, whenever the server responds.
type OnlyMounter interface{ OnlyMounts() }

// IsBlock reports whether the pod gets the volume as a block device and not as a file system.
func (s *Source) IsBlock() bool {
	return s.Volume != nil && s.Volume.Spec.VolumeMode != nil && *s.Volume.Spec.VolumeMode == corev1.PersistentVolumeBlock
}

// MountOptions returns the mount options of a persistent volume.
func (s *Source) MountOptions() []string {
	if s.Volume == nil {
		return nil
	}
	// Upstream ignores the field if the volume has the annotation.
	if old := s.Volume.Annotations[corev1.MountOptionAnnotation]; old != "" {
		return strings.Split(old, ",")
	}
	return s.Volume.Spec.MountOptions
}

// volumeName returns the last element of Source.Dir.
func (s *Source) volumeName() string {
	if s.Volume != nil {
		return s.Volume.Name
	}
	return s.Name
}

// driver returns the driver for a volume, nil if there is none.
func (m *Manager) driver(s *Source) Driver {
	for _, d := range m.drivers {
		if d.Supports(s) {
			return d
		}
	}
	return nil
}

// Directories in a pod's directory that contain a directory per driver.
const (
	volumesDir = "volumes"
	devicesDir = "volumeDevices"
	// driverPrefix comes before the name of the driver.
	driverPrefix = "kubernetes.io~"
)

func (m *Manager) driverDir(s *Source, d Driver) string {
	kind := volumesDir
	if s.IsBlock() {
		kind = devicesDir
	}
	return filepath.Join(m.dir(s.Pod.UID), kind, driverPrefix+d.Name(), s.volumeName())
}
