// Package dra is the node's part of dynamic resource allocation (KEP-4381). The scheduler has allocated devices to a
// pod's ResourceClaims. Before the pod starts, the plugins of their drivers prepare them, and name the CDI devices
// that its containers get. When the last pod of a claim has ended, they undo this.
//
//	m := dra.New(dra.Config{...}) // a pluginwatcher.Handler
//	m.Resume()
//	defer m.Close()
//	err := m.Prepare(ctx, pod)              // before the pod's sandbox is created
//	names := m.CDIDevices(pod.UID, "app")   // before each start of a container
//	err = m.Unprepare(ctx, pod.UID)         // when the sandbox has stopped
//
// A claim is recorded in a file before a plugin hears of it, and until all have unprepared it. So a restart of the
// kubelet needs neither the plugins nor the API server, and a reboot only the plugins. Without drivers, there is no
// file and no goroutine.
package dra

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	resourceclient "k8s.io/client-go/kubernetes/typed/resource/v1"

	"skiff/internal/metric"
)

// Config configures a Manager.
type Config struct {
	NodeName string
	Client   resourceclient.ResourceV1Interface
	// Real returns the node's path of a path that a plugin knows.
	Real func(path string) string
	// RecordFile is the file of the claims in use. They are prepared again if BootID, which identifies the boot of
	// the machine, has changed.
	RecordFile string
	BootID     string
	// Changed is called when Prepare or Unprepare may succeed after they have failed, and HealthChanged when the
	// health of a pod's devices has changed.
	Changed       func()
	HealthChanged func([]types.UID)
	Log           *slog.Logger
}

// Manager knows the drivers of a node and the claims of its pods. It is safe for concurrent use. No lock is held
// while a plugin is called, so one that hangs only delays the pods that need it.
type Manager struct {
	cfg               Config
	operations, calls *metric.Durations

	// saving is held while the record is written.
	saving sync.Mutex

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu sync.Mutex
	// drivers are those that have a plugin, or whose ResourceSlices are yet to be deleted.
	drivers map[string]*driver
	claims  map[types.UID]*claim
	pods    map[types.UID]*podClaims
}

// New returns a Manager with the claims of an earlier process.
func New(cfg Config) *Manager {
	m := &Manager{cfg: cfg, drivers: map[string]*driver{}, claims: map[types.UID]*claim{}, pods: map[types.UID]*podClaims{}}
	m.operations, m.calls = newDurations()
	m.ctx, m.cancel = context.WithCancel(context.Background())
	if err := m.load(); err != nil {
		cfg.Log.Warn("cannot read which ResourceClaims are prepared, those of running pods are prepared again", "err", err)
	}
	return m
}

// Resume must be called when plugins can register. The drivers of an earlier process lose their ResourceSlices
// unless they do.
func (m *Manager) Resume() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name := range m.drivers {
		m.syncDriver(name)
	}
}

// Close disconnects from all plugins, and waits for the manager's goroutines. Claims stay prepared.
func (m *Manager) Close() {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.wg.Wait()
}

// Has reports whether the pod has claims for which Unprepare has not succeeded.
func (m *Manager) Has(pod types.UID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.pods[pod] != nil
}

// Pods returns the pods for which Has is true.
func (m *Manager) Pods() []types.UID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.pods))
}

// users returns the pods that use a claim. m.mu must be held.
func (m *Manager) users(claim types.UID) []types.UID {
	var out []types.UID
	for uid, p := range m.pods {
		if slices.Contains(p.Claims, claim) {
			out = append(out, uid)
		}
	}
	return out
}
