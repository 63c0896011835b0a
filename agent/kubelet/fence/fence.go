// Package fence lets the pods of volumes with automatic failover run only while the cluster confirms that this node has
// them (volumedata.PermitTime). This package renews their permits, and the program volume-fence enforces them.
package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"skiff/internal/chans"
	"skiff/internal/files/atomicfile"
	"skiff/internal/host/freezer"
	"skiff/internal/protocol/permit"
	"skiff/internal/protocol/volumedata"
)

// A permit is renewed after renewPeriod, or after retryPeriod if that has failed.
const renewPeriod, retryPeriod = 3 * time.Second, time.Second

// Config configures a Manager.
type Config struct {
	// Dir is for the permits, and Program returns the path of volume-fence.
	Dir     string
	Program func() (string, error)
	// API is the client of the core group, without a cache. IsHere reports whether a volume names this node.
	API    rest.Interface
	IsHere func(*corev1.PersistentVolume) bool
	// Cgroup returns that of a pod.
	Cgroup func(types.UID) (freezer.Cgroup, error)
	// Mark durably records whether the pods of the volume at a path need permits, and IsMarked returns that.
	Mark     func(path string, fenced bool) error
	IsMarked func(path string) bool
	// Reconnect, which may be nil, is called if the API server does not answer. Renewed is called when pods may run again.
	Reconnect, Renewed func()
	Log                *slog.Logger
}

// Manager keeps the permits of a node. It is safe for concurrent use.
type Manager struct {
	cfg  Config
	wake chan struct{}
	// marking is held for Config.Mark, and mu is not: a slow disk must not delay the permits of other volumes.
	marking   sync.Mutex
	unmarking sync.WaitGroup

	mu sync.Mutex
	// volumes are by their names.
	volumes map[string]*volume
}

type volume struct {
	name, path string
	pods       map[types.UID]freezer.Cgroup
	// until is the end of the permit, and armed when a server has last been promised that there is one, by permit.Now.
	until, armed time.Duration
	// refusal is why the last renewal has failed.
	refusal error
}

// New returns a Manager.
func New(cfg Config) *Manager {
	m := &Manager{cfg: cfg, wake: make(chan struct{}, 1), volumes: map[string]*volume{}}
	m.adopt()
	return m
}

// Admit is called before a pod gets a volume. pv may be from before a reboot.
func (m *Manager) Admit(ctx context.Context, pod types.UID, pv *corev1.PersistentVolume, path string) error {
	if pv.Annotations[volumedata.AnnotationFence] == "" && !m.cfg.IsMarked(path) {
		return nil
	}
	m.mu.Lock()
	v, err := m.track(pv.Name, path, pod)
	m.mu.Unlock()
	if err != nil {
		return err
	}
	m.renew(ctx, v)
	return m.Check(pod, path)
}

// Arm makes the pods that have a volume, and all later ones, need permits. A server only asks for that before it revokes
// one, so the first begins now.
func (m *Manager) Arm(f volumedata.Fence, users func() []types.UID) error {
	m.marking.Lock()
	defer m.marking.Unlock()
	first := !m.cfg.IsMarked(f.Path)
	if err := m.cfg.Mark(f.Path, true); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	v, err := m.track(f.Volume, f.Path, users()...)
	if v.armed = permit.Now(); first {
		v.until = max(v.until, v.armed+volumedata.PermitTime)
	}
	if v.until == 0 && len(v.pods) > 0 {
		return errors.New("the node has just started, and has no permit for the volume yet")
	}
	return errors.Join(err, m.publish(v))
}

// track adds pods to a volume. The caller holds m.mu.
func (m *Manager) track(name, path string, pods ...types.UID) (*volume, error) {
	if m.volumes[name] == nil {
		m.volumes[name] = &volume{name: name, pods: map[types.UID]freezer.Cgroup{}, refusal: errors.New("it has not been asked yet")}
	}
	v := m.volumes[name]
	v.path = path
	chans.Notify(m.wake)
	for _, pod := range pods {
		cgroup, err := m.cfg.Cgroup(pod)
		if err != nil {
			return v, fmt.Errorf("automatic failover could not stop the pod: %w", err)
		}
		v.pods[pod] = cgroup
	}
	return v, nil
}

// Check returns an error if a pod lacks a permit for any of its volumes. path, which may be "", is one of them.
func (m *Manager) Check(pod types.UID, path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.volumes {
		if v.path == path && v.pods[pod] == "" { // Arm has come between Admit and the mount
			if _, err := m.track(v.name, path, pod); err != nil {
				return err
			}
			if err := m.publish(v); err != nil {
				return err
			}
		}
		if v.pods[pod] != "" && v.until <= permit.Now() {
			return fmt.Errorf("volume %s has automatic failover, so its pods only run while a quorum of servers confirms this node: %w", v.name, v.refusal)
		}
	}
	return nil
}

// Run renews the permits until ctx ends.
func (m *Manager) Run(ctx context.Context) error {
	defer m.unmarking.Wait()
	for ctx.Err() == nil {
		volumes := m.prune()
		if len(volumes) == 0 {
			select {
			case <-m.wake:
			case <-ctx.Done():
			}
			continue
		}
		var renewals sync.WaitGroup
		var failed atomic.Bool
		for _, v := range volumes {
			renewals.Go(func() { failed.CompareAndSwap(false, !m.renew(ctx, v)) })
		}
		if renewals.Wait(); failed.Load() {
			chans.Sleep(ctx, retryPeriod)
		} else {
			chans.Sleep(ctx, renewPeriod)
		}
	}
	return ctx.Err()
}

// prune forgets the pods that have ended, and returns the volumes that have others.
func (m *Manager) prune() (used []*volume) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.volumes {
		maps.DeleteFunc(v.pods, func(pod types.UID, cgroup freezer.Cgroup) bool {
			return !cgroup.Exists() && atomicfile.Remove(m.file(v, pod)) == nil
		})
		if len(v.pods) > 0 {
			used = append(used, v)
		} else if v.armed == 0 {
			delete(m.volumes, v.name)
		}
	}
	return used
}

// renew asks the cluster for a permit, and reports whether the pods may run.
func (m *Manager) renew(ctx context.Context, v *volume) bool {
	ctx, cancel := context.WithTimeout(ctx, renewPeriod)
	defer cancel()
	asked := permit.Now()
	pv, err := m.read(ctx, v.name)
	if errors.Is(err, context.DeadlineExceeded) && m.cfg.Reconnect != nil {
		m.cfg.Reconnect()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	expired := v.until <= permit.Now()
	switch {
	case m.volumes[v.name] != v:
		return true
	case err != nil:
	case !m.cfg.IsHere(pv) || pv.Annotations[volumedata.AnnotationFence] == volumedata.Revoked:
		err = errors.New("another node takes over")
	case pv.Annotations[volumedata.AnnotationFence] == "" && asked > v.armed:
		err = m.disarm(v)
	default:
		v.until = max(v.until, asked+volumedata.PermitTime)
		if err = m.publish(v); err != nil {
			v.until = 0
		}
	}
	if err != nil {
		m.refuse(v, err)
		return false
	}
	if v.refusal = context.DeadlineExceeded; expired {
		for _, cgroup := range v.pods {
			cgroup.Thaw()
		}
		m.cfg.Renewed()
	}
	return true
}

// read returns a volume as a quorum has it. A server without one answers as well, but with a warning.
func (m *Manager) read(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	result := m.cfg.API.Get().Resource("persistentvolumes").Name(name).WarningHandler(rest.NoWarnings{}).Do(ctx)
	if warnings := result.Warnings(); len(warnings) > 0 {
		return nil, errors.New(warnings[0].Text)
	}
	pv := &corev1.PersistentVolume{}
	return pv, result.Into(pv)
}

// refuse makes sure that the present permit is enforced, also for new pods, and if the program was killed. The caller holds m.mu.
func (m *Manager) refuse(v *volume, why error) {
	v.refusal = why
	err := m.publish(v)
	if err == nil {
		return
	}
	m.cfg.Log.Error("killing the pods of a volume with automatic failover, because their permit cannot be enforced", "volume", v.name, "err", err)
	v.until = 0
	for _, cgroup := range v.pods {
		cgroup.Kill()
	}
}
