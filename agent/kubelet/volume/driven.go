package volume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	volumehelpers "k8s.io/component-helpers/storage/volume"

	"skiff/agent/kubelet/container"
)

// drivenVolumes are the volumes that drivers have set up since the start.
type drivenVolumes struct {
	mu   sync.Mutex
	pods map[types.UID]map[string]drivenVolume
}

type drivenVolume struct {
	container.Volume
	// claim is the volume's claim, empty for a volume that the pod defines.
	claim types.NamespacedName
	// plugin is upstream's name for the volume's plugin.
	plugin string
	// refresh is when the volume must be refreshed, zero for never.
	refresh time.Time
	// ungrouped is set until the files have been handed over to the pod's fsGroup.
	ungrouped *Source
}

func (d *drivenVolumes) get(pod types.UID, name string) (drivenVolume, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	v, ok := d.pods[pod][name]
	return v, ok
}

func (d *drivenVolumes) add(s *Source, v drivenVolume) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pods == nil {
		d.pods = map[types.UID]map[string]drivenVolume{}
	}
	if d.pods[s.Pod.UID] == nil {
		d.pods[s.Pod.UID] = map[string]drivenVolume{}
	}
	if s.Claim != nil {
		v.claim = claimOf(s)
	}
	d.pods[s.Pod.UID][s.Name] = v
}

func claimOf(s *Source) types.NamespacedName {
	return types.NamespacedName{Namespace: s.Claim.Namespace, Name: s.Claim.Name}
}

// InUse reports whether a pod uses the directory or device at path as a volume.
func (m *Manager) InUse(path string) bool { return len(m.Users(path)) > 0 }

// Users returns the pods that use the directory or device at path as a volume.
func (m *Manager) Users(path string) (pods []types.UID) {
	m.driven.mu.Lock()
	defer m.driven.mu.Unlock()
	for pod, volumes := range m.driven.pods {
		for _, v := range volumes {
			if v.Path == path || v.Device == path {
				pods = append(pods, pod)
				break
			}
		}
	}
	return pods
}

func (d *drivenVolumes) forget(pod types.UID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.pods, pod)
}

// refreshRetry is the delay before a volume is refreshed if its objects cannot be read.
const refreshRetry = time.Minute

// isDue reports whether a volume of the pod must be refreshed.
func (d *drivenVolumes) isDue(pod types.UID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, v := range d.pods[pod] {
		if !v.refresh.IsZero() && time.Until(v.refresh) <= 0 {
			return true
		}
	}
	return false
}

// setUpDriven sets up a volume with its driver, unless this was done since the start. It returns the time
// until the volume must be refreshed, 0 if that is not necessary.
func (m *Manager) setUpDriven(ctx context.Context, pod *corev1.Pod, v *corev1.Volume) (time.Duration, error) {
	had, ok := m.driven.get(pod.UID, v.Name)
	if ok && had.refresh.IsZero() {
		return 0, nil
	}
	if left := time.Until(had.refresh); ok && left > 0 {
		return left, nil
	}
	s, err := m.source(ctx, pod, v)
	if err != nil && ok {
		// The API server may be down. The pod keeps the volume as it is.
		had.refresh = time.Now().Add(refreshRetry)
		m.driven.add(&Source{Pod: pod, Name: v.Name}, had)
		return refreshRetry, nil
	}
	if err != nil {
		return 0, unprocessed(v, err)
	}
	d := m.driver(s)
	if d == nil {
		return 0, unprocessed(v, fmt.Errorf("failed to get Plugin from volumeSpec for volume %q err=no volume plugin matched", v.Name))
	}
	if err := m.checkNodeAffinity(s); err != nil {
		return 0, &MountError{Message: fmt.Sprintf("MountVolume.NodeAffinity check failed for volume %q : %v", s.volumeName(), err)}
	}
	s.Dir = m.driverDir(s, d)
	if ok {
		return m.refresh(ctx, s, d.(Refresher), had), nil
	}
	done, err := m.reserve(s)
	if err != nil {
		return 0, &MountError{Message: fmt.Sprintf("MountVolume.SetUp failed for volume %q : %v", s.volumeName(), err)}
	}
	defer done()
	began := time.Now()
	ready, err := call(ctx, &m.calls, s.Pod.Namespace, s.Dir, func(ctx context.Context) (container.Volume, error) { return d.SetUp(ctx, s) })
	m.operations.observe(d.Name(), "volume_mount", began, err)
	if err != nil {
		return 0, &MountError{Message: fmt.Sprintf("MountVolume.SetUp failed for volume %q : %v", s.volumeName(), err), AtLimit: errors.Is(err, ErrAtLimit)}
	}
	fresh := drivenVolume{Volume: ready}
	fresh.Group = annotatedGroup(s.Volume)
	if !s.IsBlock() && d.ManagesGroup(s) {
		fresh.ungrouped = s
	}
	return m.keepDriven(s, d, fresh), nil
}

// annotatedGroup returns the group that a persistent volume, which may be nil, gives to its pods.
func annotatedGroup(pv *corev1.PersistentVolume) *int64 {
	if pv == nil {
		return nil
	}
	group, err := strconv.ParseInt(pv.Annotations["pv.beta.kubernetes.io/gid"], 10, 64)
	if err != nil {
		return nil
	}
	return &group
}

// keepDriven remembers a volume that is set up, and returns the time until it must be refreshed.
func (m *Manager) keepDriven(s *Source, d Driver, v drivenVolume) (period time.Duration) {
	if r, ok := d.(Refresher); ok {
		period = r.RefreshPeriod(s)
	}
	v.plugin = pluginOf(s, d)
	if v.refresh = (time.Time{}); period > 0 {
		v.refresh = time.Now().Add(period)
	}
	m.driven.add(s, v)
	return period
}

// refresh refreshes a volume. Since the pod is running, an error is only logged.
func (m *Manager) refresh(ctx context.Context, s *Source, r Refresher, v drivenVolume) time.Duration {
	_, err := call(ctx, &m.calls, s.Pod.Namespace, s.Dir, func(ctx context.Context) (struct{}, error) { return struct{}{}, r.Refresh(ctx, s) })
	if err != nil && ctx.Err() == nil {
		m.cfg.Log.Warn("cannot update a volume of a running pod, retrying", "pod", s.Pod.Namespace+"/"+s.Pod.Name, "volume", s.Name, "err", err)
	}
	return m.keepDriven(s, r.(Driver), v)
}

// checkNodeAffinity returns an error if the persistent volume is not available on this node. The directory of
// another node's volume may exist here as well.
func (m *Manager) checkNodeAffinity(s *Source) error {
	if s.Volume == nil || s.Volume.Spec.NodeAffinity == nil || m.cfg.NodeLabels == nil {
		return nil
	}
	labels, err := m.cfg.NodeLabels()
	if err != nil {
		return err
	}
	return volumehelpers.CheckNodeAffinity(s.Volume, labels)
}

// unprocessed returns the error for a volume that was not passed to a driver.
func unprocessed(v *corev1.Volume, err error) error {
	return &MountError{Message: fmt.Sprintf("Unable to attach or mount volumes: unmounted volumes=[%s], unattached volumes=[], failed to process volumes=[%s]: %v", v.Name, v.Name, err)}
}

// tearDownDriven calls the drivers of all volumes for which the pod has a directory.
func (m *Manager) tearDownDriven(ctx context.Context, uid types.UID) error {
	var errs []error
	for _, d := range m.drivers {
		for _, kind := range []string{volumesDir, devicesDir} {
			parent := filepath.Join(m.dir(uid), kind, driverPrefix+d.Name())
			entries, err := os.ReadDir(parent)
			if err != nil {
				continue // the pod has no such volume
			}
			for _, e := range entries {
				dir := filepath.Join(parent, e.Name())
				began := time.Now()
				_, err := call(ctx, &m.calls, "", dir, func(ctx context.Context) (struct{}, error) { return struct{}{}, d.TearDown(ctx, dir) })
				m.operations.observe(d.Name(), "volume_unmount", began, err)
				if _, ok := d.(OnlyMounter); ok && errors.Is(err, errRunning) {
					continue // if it is an unmount that hangs, the mount is noticed later
				}
				if err != nil {
					errs = append(errs, fmt.Errorf("UnmountVolume.TearDown failed for volume %q : %w", e.Name(), err))
				}
			}
		}
	}
	return errors.Join(errs...)
}
