// Package volume sets up and tears down the volumes of pods on the node. It supports emptyDir,
// hostPath, configMap, secret, downwardAPI, projected and image volumes itself. All other volumes,
// including persistent volumes, have a Driver.
//
// All files of a pod are below <pods>/<UID>, with the same layout as upstream's:
//
//	volumes/kubernetes.io~configmap/NAME      a volume
//	volume-subpaths/VOLUME/CONTAINER/INDEX    a bind mount of a subPath
//	volume-pins/CONTAINER/INDEX               not upstream's: one that only exists during a start
//	mounted/VOLUME                            not upstream's: fsGroup has been applied since the boot
//
// SetUp is idempotent. It also updates ConfigMaps, Secrets and tokens in running pods. There is no
// state on disk besides the files themselves. After a crash, SetUp creates what is missing, and
// TearDown removes what exists.
package volume

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/budget"
	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/objects"
)

// Config configures a Manager.
type Config struct {
	// PodsDir contains a directory per pod UID.
	PodsDir string
	Objects objects.Source
	Tokens  Tokens
	Claims  Claims
	Mounter Mounter
	// TrustBundles and PodCertificates are only needed for pods with such projections.
	TrustBundles    TrustBundles
	PodCertificates PodCertificates
	// HostPath returns the real path of a hostPath volume. If it is nil, they are the same.
	HostPath func(path string) (string, error)
	// Exposed, if not nil, returns where a path of the node leads if containers can change that, and otherwise "".
	Exposed func(path string) (string, error)
	// LocalVolume returns the directory of a volume of Skiff's own provisioner, to which the claim is bound. If
	// it is nil, that is the path in the volume.
	LocalVolume func(*corev1.PersistentVolumeClaim, *corev1.PersistentVolume) (string, error)
	// CheckLocalVolume, if not nil, returns an error if pods may not write to such a directory, whose size is in bytes.
	CheckLocalVolume func(ctx context.Context, path string, size int64) error
	// AdmitLocalVolume, if not nil, returns an error if a pod may not have such a directory at all.
	AdmitLocalVolume func(ctx context.Context, pod types.UID, v *corev1.PersistentVolume, path string) error
	// Use, if not nil, is called before a container starts with a volume of a driver. It may wait.
	Use func(pod types.UID, path string) error
	// Drivers provide the volumes that the package does not support itself.
	Drivers []Driver
	// NodeLabels returns the node's labels. If it is nil, persistent volumes are not checked for their node
	// affinity.
	NodeLabels func() (map[string]string, error)
	// Node provides the node's data for the downward API, and records events.
	Node *container.Node
	Log  *slog.Logger
}

// Manager sets up and removes volumes. It is safe for concurrent use, but calls for the same pod
// must not overlap.
type Manager struct {
	cfg     Config
	tokens  tokenCache
	drivers []Driver
	driven  drivenVolumes
	calls   calls
	// handovers has a lock for each volume whose group is being changed.
	handovers Locks

	operations operations
}

// New returns a Manager.
func New(cfg Config) *Manager {
	m := &Manager{cfg: cfg, operations: newOperations()}
	m.drivers = append([]Driver{hostPathDriver{m.guard}, localDriver{cfg.Mounter, cfg.Log, m.guard}}, cfg.Drivers...)
	return m
}

// MountError is returned if volumes cannot be set up. Its message is used in the FailedMount event.
type MountError struct {
	Message string
	// AtLimit is true if the driver has returned ErrAtLimit.
	AtLimit bool
}

func (m *MountError) Error() string { return m.Message }

// SetUp creates the pod's missing volumes and updates the content of existing ones. Like upstream's kubelet, it ignores
// volumes that no container uses, which may not even exist. It returns how
// long the result is valid: until a token must be renewed, or 0 for no limit. podIPs may be empty
// if the pod has no addresses yet. It gives up after two minutes, except while it applies fsGroup.
func (m *Manager) SetUp(ctx context.Context, pod *corev1.Pod, podIPs []string) (time.Duration, error) {
	if err := os.MkdirAll(m.dir(pod.UID), 0o750); err != nil {
		return 0, fmt.Errorf("create pod directory: %w", err)
	}
	good, err := m.mountAll(ctx, pod, podIPs)
	if err != nil {
		return good, err
	}
	began := time.Now()
	err = m.handOverAll(ctx, pod)
	if took := time.Since(began).Truncate(time.Second); good > 0 {
		good = max(good-took, time.Nanosecond)
	}
	return good, err
}

// mountTimeout limits one attempt to mount a pod's volumes, which includes fetching ConfigMaps and Secrets.
const mountTimeout = 2 * time.Minute

func (m *Manager) mountAll(ctx context.Context, pod *corev1.Pod, podIPs []string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, mountTimeout)
	defer cancel()
	var good time.Duration
	var errs []error
	room, used := maxContent, usedVolumes(pod)
	if err := m.budget().ChargeEntries(pod, "volumes", len(used)); err != nil {
		return 0, &MountError{Message: "MountVolume.SetUp failed: " + err.Error()}
	}
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		if !used[v.Name] {
			continue
		}
		until, err := m.setUp(ctx, pod, v, podIPs, &room)
		if err != nil {
			errs = append(errs, describe(v, err))
			continue
		}
		if until > 0 && (good == 0 || until < good) {
			good = until
		}
	}
	if len(errs) > 0 {
		return good, errors.Join(errs...)
	}
	return good, m.makeMountPoints(pod, &room)
}

func (m *Manager) budget() *budget.Budget {
	if m.cfg.Node == nil {
		return nil
	}
	return m.cfg.Node.Budget
}

// usedVolumes returns the names of the volumes that containers use.
func usedVolumes(pod *corev1.Pod) map[string]bool {
	used := map[string]bool{}
	add := func(mounts []corev1.VolumeMount, devices []corev1.VolumeDevice) {
		for i := range mounts {
			used[mounts[i].Name] = true
		}
		for i := range devices {
			used[devices[i].Name] = true
		}
	}
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			add(containers[i].VolumeMounts, containers[i].VolumeDevices)
		}
	}
	for i := range pod.Spec.EphemeralContainers {
		add(pod.Spec.EphemeralContainers[i].VolumeMounts, pod.Spec.EphemeralContainers[i].VolumeDevices)
	}
	return used
}

func describe(v *corev1.Volume, err error) error {
	if _, ok := errors.AsType[*MountError](err); ok {
		return err
	}
	return &MountError{Message: fmt.Sprintf("MountVolume.SetUp failed for volume %q : %v", v.Name, err)}
}

// setUp sets up one volume. room is the remaining size in bytes for the content of the pod's
// volumes.
func (m *Manager) setUp(ctx context.Context, pod *corev1.Pod, v *corev1.Volume, podIPs []string, room *int) (time.Duration, error) {
	switch {
	case v.EmptyDir != nil:
		return 0, m.setUpEmptyDir(pod, v)
	case v.HostPath != nil:
		at, err := m.hostPath(v.HostPath.Path)
		if err != nil {
			return 0, err
		}
		return 0, checkHostPath(&corev1.HostPathVolumeSource{Path: at.Path, Type: v.HostPath.Type}, at.NoLinks)
	case v.ConfigMap != nil, v.Secret != nil, v.DownwardAPI != nil, v.Projected != nil:
		return m.setUpProjected(ctx, pod, v, podIPs, room)
	case v.Image != nil:
		return 0, nil // the runtime mounts it
	}
	return m.setUpDriven(ctx, pod, v)
}

// Volume implements container.Volumes for volumes that SetUp has set up.
func (m *Manager) Volume(pod *corev1.Pod, name string) (container.Volume, error) {
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		if v.Name != name {
			continue
		}
		switch {
		case v.HostPath != nil:
			return m.hostPath(v.HostPath.Path)
		case v.EmptyDir != nil:
			return container.Volume{Path: m.path(pod.UID, v)}, nil
		case v.ConfigMap != nil, v.Secret != nil, v.DownwardAPI != nil, v.Projected != nil:
			return container.Volume{Path: m.path(pod.UID, v), ReadOnly: true}, nil
		case v.Image != nil:
			return container.Volume{Image: &runtimeapi.ImageSpec{Image: v.Image.Reference, UserSpecifiedImage: v.Image.Reference}, ReadOnly: true}, nil
		}
		if volume, ok := m.driven.get(pod.UID, name); ok {
			if m.cfg.Use != nil {
				if err := m.cfg.Use(pod.UID, volume.Path); err != nil {
					return volume.Volume, err
				}
			}
			return m.guardAgain(volume.Volume)
		}
	}
	return container.Volume{}, fmt.Errorf("pod has no volume %q", name)
}

// MustUpdate reports whether the pod has volumes whose content may have changed, or which may have to be set up for a
// new ephemeral container.
func (m *Manager) MustUpdate(pod *corev1.Pod) bool {
	if m.driven.isDue(pod.UID) || len(pod.Spec.EphemeralContainers) > 0 {
		return true
	}
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		if v.ConfigMap != nil || v.Secret != nil || v.DownwardAPI != nil || v.Projected != nil {
			return true
		}
	}
	return false
}

func (m *Manager) dir(uid types.UID) string { return filepath.Join(m.cfg.PodsDir, string(uid)) }

// path returns the directory of a volume.
func (m *Manager) path(uid types.UID, v *corev1.Volume) string {
	kind := "empty-dir"
	switch {
	case v.ConfigMap != nil:
		kind = "configmap"
	case v.Secret != nil:
		kind = "secret"
	case v.DownwardAPI != nil:
		kind = "downward-api"
	case v.Projected != nil:
		kind = "projected"
	}
	return filepath.Join(m.dir(uid), "volumes", "kubernetes.io~"+kind, v.Name)
}
