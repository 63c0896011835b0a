// Package device allocates the devices of device plugins to containers. A plugin announces a resource, such
// as example.com/serial, and a list of devices. The node's status contains their number. A pod that requests
// the resource gets as many of them, and what the plugin says is needed to use them.
//
//	m := device.New(device.Config{Dir: "/var/lib/kubelet/device-plugins", ...})
//	go m.Run(ctx)                                // plugins can register
//	err := m.Allocate(ctx, pod)                  // before the pod starts
//	needs, err := m.Prepare(ctx, pod.UID, "app") // before each start of a container
//	m.Release(pod.UID)                           // when the pod has ended
//
// Allocations are recorded in a file, so that containers keep their devices when the kubelet restarts. After a
// reboot, the same device may have another name, so devices are allocated again when the plugin is back.
package device

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	pluginapi "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"

	"skiff/agent/kubelet/pluginwatcher"
)

// socketName is the name of the kubelet's socket, at which plugins register.
const socketName = "kubelet.sock"

// stopGrace is how long the devices of a plugin that has stopped count as the node's capacity, because
// plugins are restarted for upgrades. They cannot be allocated in the meantime.
const stopGrace = 5 * time.Minute

// Config configures a Manager.
type Config struct {
	// Dir is the directory of the plugins' sockets and of the kubelet's own.
	Dir string
	// Real returns the node's path of a path that a plugin knows.
	Real func(path string) string
	// RecordFile is the file of the allocations. They are void if BootID, which identifies the boot of the
	// machine, has changed.
	RecordFile string
	BootID     string
	// ResourcesChanged is called when Resources may return something else, and HealthChanged when the
	// health of a pod's devices has changed.
	ResourcesChanged func()
	HealthChanged    func([]types.UID)
	// Warn tells the user about a plugin that does not work.
	Warn func(message string)
	Log  *slog.Logger
}

// Manager knows the plugins of a node and the devices of its containers. It is safe for concurrent use.
type Manager struct {
	cfg     Config
	created time.Time
	// warnings limits what plugins can make the kubelet report.
	warnings rate.Sometimes
	// registrations limits how often plugins can register, because each time is written to the API.
	registrations *rate.Limiter

	// saving is held while the record is written.
	saving sync.Mutex

	wg  sync.WaitGroup
	mu  sync.Mutex
	ctx context.Context // nil while Run does not run
	// resources are those that a plugin provides, or did so before.
	resources map[string]*provided
	pods      map[types.UID]podDevices
}

// provided is a resource that plugins provide.
type provided struct {
	// plugins are the registered ones. During an upgrade there may be two.
	plugins []*plugin
	// stopped is when the last plugin in use has stopped, and capacity the number of its devices. It is zero if
	// none has listed its devices since the kubelet started.
	stopped  time.Time
	capacity int
	// zero is true once the API has the capacity 0, because the plugin is gone.
	zero bool
}

// plugin returns the plugin in use, nil if there is none. This is the last one that has listed its devices.
func (p *provided) plugin() *plugin {
	for _, one := range slices.Backward(p.plugins) {
		if one.devices != nil {
			return one
		}
	}
	return nil
}

// remove removes a plugin that has stopped, and reports whether it was in use.
func (p *provided) remove(one *plugin) bool {
	used := p.plugin() == one
	p.plugins = slices.DeleteFunc(p.plugins, func(other *plugin) bool { return other == one })
	if used && p.plugin() == nil {
		p.stopped, p.capacity = time.Now(), len(one.devices)
	}
	return used
}

// New returns a Manager with the allocations of an earlier process.
func New(cfg Config) *Manager {
	m := &Manager{
		cfg: cfg, created: time.Now(), resources: map[string]*provided{}, pods: map[types.UID]podDevices{},
		warnings: rate.Sometimes{First: 10, Interval: time.Minute}, registrations: rate.NewLimiter(rate.Every(updateInterval), maxRegistrations),
	}
	if err := m.load(); err != nil {
		cfg.Log.Warn("cannot read which devices containers have, they will get different ones when they restart", "err", err)
	}
	return m
}

// Run lets plugins register until ctx is canceled.
func (m *Manager) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	m.mu.Lock()
	m.ctx = ctx
	m.mu.Unlock()
	defer m.wg.Wait()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.ctx = nil
		cancel()
	}()
	if err := removeSockets(m.cfg.Dir); err != nil {
		return err
	}
	return pluginwatcher.Serve(ctx, filepath.Join(m.cfg.Dir, socketName), func(s *grpc.Server) {
		pluginapi.RegisterRegistrationServer(s, registrationServer{m: m})
	})
}

// spawn runs fn in a goroutine that Run waits for.
func (m *Manager) spawn(fn func(context.Context)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx == nil {
		return errors.New("the kubelet is stopping")
	}
	ctx := m.ctx
	m.wg.Go(func() { fn(ctx) })
	return nil
}

// warn tells the user about a plugin that does not work.
func (m *Manager) warn(resource, text string) {
	m.warnings.Do(func() {
		message := "Device plugin for " + resource + ": " + text
		m.cfg.Log.Warn("device plugin is not working", "resource", resource, "err", text)
		m.cfg.Warn(message)
	})
}

// Manages reports whether a device plugin provides the resource, or did so until recently.
func (m *Manager) Manages(name corev1.ResourceName) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.resources[string(name)] != nil
}

// Resources adds the devices to the node's capacity and to its allocatable resources, which only contain
// healthy ones. A resource whose plugin is gone remains with 0, which tells schedulers that it belongs to
// nodes. known is the capacity in the API.
func (m *Manager) Resources(known, capacity, allocatable corev1.ResourceList) {
	forgotten := false
	defer func() {
		if forgotten {
			m.saveSoon("cannot record that an administrator provides a resource")
		}
	}()
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, r := range m.resources {
		total, healthy := 0, 0
		had, ok := known[corev1.ResourceName(name)]
		if p := r.plugin(); p != nil {
			total, healthy, r.zero = len(p.devices), p.healthy, false
		} else if time.Since(r.stopped) < stopGrace {
			total = r.capacity
		} else if r.zero && !had.IsZero() && len(r.plugins) == 0 {
			delete(m.resources, name) // an administrator has set another capacity
			forgotten = true
			continue
		} else {
			r.zero = ok && had.IsZero()
		}
		capacity[corev1.ResourceName(name)] = *resource.NewQuantity(int64(total), resource.DecimalSI)
		allocatable[corev1.ResourceName(name)] = *resource.NewQuantity(int64(healthy), resource.DecimalSI)
	}
}

// users returns the pods with devices of a resource. m.mu must be held.
func (m *Manager) users(resource string) []types.UID {
	var out []types.UID
	for uid, containers := range m.pods {
		for _, resources := range containers {
			if resources[resource] != nil {
				out = append(out, uid)
				break
			}
		}
	}
	return out
}

// Pods returns the pods that have devices.
func (m *Manager) Pods() []types.UID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.pods))
}

// isResourceName reports whether a plugin can provide a resource with this name.
func isResourceName(name string) bool {
	return strings.Contains(name, "/") && !strings.Contains(name, corev1.ResourceDefaultNamespacePrefix) && isQualified(name)
}
