package pod

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"

	"skiff/agent/kubelet/backoff"
	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/image"
	"skiff/agent/kubelet/objects"
	"skiff/agent/kubelet/probe"
	"skiff/agent/kubelet/volume"
	"skiff/internal/host/wallclock"
	"skiff/internal/kube/nodeutil"
	"skiff/internal/tracing"
	"skiff/runtime/cri"
)

// Config configures a Manager. All fields are required except where noted.
type Config struct {
	Client  kubernetes.Interface
	Runtime cri.Runtime
	// RuntimeName is the prefix of container IDs in the API, such as "containerd".
	RuntimeName string
	Images      *image.Manager
	Node        *container.Node
	Volumes     *volume.Manager
	Objects     objects.Source
	// Tracer begins the trace of each pod's start. It may be nil.
	Tracer *tracing.Tracer
	// RuntimeClasses is only used for pods that specify a runtime class.
	RuntimeClasses RuntimeClasses
	// Cgroups is nil if the node does not support cgroups.
	Cgroups *cgroup.Manager
	Events  record.EventRecorder
	// Devices is nil if the node has no device plugins.
	Devices Devices
	// Claims is nil if it has no dynamic resource allocation.
	Claims Claims
	// ResourceManager is nil if the node has no policy for CPUs, memory or their topology.
	ResourceManager ResourceManager
	// GetNode returns the last known Node object.
	GetNode func() (*corev1.Node, error)
	// AllowedUnsafeSysctls are sysctl names, or prefixes ending in *.
	AllowedUnsafeSysctls []string
	// StaticCPUPolicy and StaticMemoryPolicy are true if guaranteed pods can have CPUs or memory of their own. That resource
	// of such pods cannot be resized.
	StaticCPUPolicy, StaticMemoryPolicy bool
	// ReservedPorts are host ports that pods may not use, except pods on the host network.
	ReservedPorts []corev1.ContainerPort
	// Features, if not nil, returns the features of a runtime handler ("" is the default handler).
	Features func(handler string) container.Features
	// NetworkReady, if not nil, returns why pods that are not on the host network cannot start yet.
	NetworkReady func() error
	// ConnectLAN, if not nil, is called for pods that ask for an address in the LAN.
	ConnectLAN ConnectLAN
	// EmbeddedRuntime is true for the runtime that applies containeroptions.Runtime.
	EmbeddedRuntime bool
	// EventsEnded, if not nil, is called when the runtime may have gone away.
	EventsEnded func(context.Context)
	// SandboxDir, if not nil, returns the directory of the files that the runtime creates for a sandbox
	// and mounts into its containers.
	SandboxDir func(id string) string
	// Pressure, if not nil, returns why a pod may not start while the node lacks something, "" if it may.
	Pressure func(*corev1.Pod) string
	// Resumed, if not nil, gets the addresses of a pod when it is ready after a boot, and none when it no longer is.
	Resumed func(types.UID, []corev1.PodIP)
	// WasFrozen is that of probe.Config. Fenced returns an error while a pod lacks the permit for a volume. Both may be nil.
	WasFrozen func(types.UID, time.Time) bool
	Fenced    func(types.UID) error
	// CanStart, if not nil, reports whether memory and disk allow another start of a sandbox or a container besides some.
	CanStart func(running int) bool
	// Started, if not nil, is called with the ID and the log path of every started container.
	Started func(id, logPath string)
	Log     *slog.Logger
}

// Manager runs the pods of a node. It is safe for concurrent use.
type Manager struct {
	cfg          Config
	probes       *probe.Manager
	crashLoops   *backoff.Backoff
	setupBackoff *backoff.Backoff
	// teardownBackoff delays further attempts to tear down a pod, by its UID.
	teardownBackoff *backoff.Backoff
	// unwritten and undeleted limit log messages about an unreachable API server to one per minute,
	// instead of one per pod. unmeasured does so for disk usages that cannot be measured.
	unwritten, undeleted, unmeasured rate.Sometimes

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	nodeIP func() []netip.Addr

	mu      sync.Mutex
	workers map[types.UID]*worker
	closed  bool
	// sourcesReady is true once all pods from the API and from static pod files are known, so that
	// any other pod in the runtime is an orphan.
	sourcesReady bool
	// allCounted is true once each of these pods has a snapshot.
	allCounted bool
	shares     int64

	shuttingDown  atomic.Bool
	admitting     sync.Mutex
	durations     *durations
	evictions     evictions
	terminations  terminations
	sandboxStarts sandboxStarts

	starts  startQueue
	resizes resizeCounts
}

// NewManager returns a Manager. Call Run to start it.
func NewManager(cfg Config) *Manager {
	ctx, cancel := context.WithCancel(context.Background())
	if cfg.Devices == nil {
		cfg.Devices = noDevices{}
	}
	if cfg.Claims == nil {
		cfg.Claims = noClaims{}
	}
	if cfg.ResourceManager == nil {
		cfg.ResourceManager = onlyDevices{cfg.Devices}
	}
	m := &Manager{
		cfg: cfg, ctx: ctx, cancel: cancel, nodeIP: cfg.Node.IPs,
		workers:    map[types.UID]*worker{},
		durations:  newDurations(),
		starts:     startQueue{hasRoom: cfg.CanStart},
		crashLoops: backoff.New(10*time.Second, 5*time.Minute),
		unwritten:  rate.Sometimes{Interval: time.Minute}, undeleted: rate.Sometimes{Interval: time.Minute}, unmeasured: rate.Sometimes{Interval: time.Minute},
		setupBackoff:    backoff.New(500*time.Millisecond, 2*time.Minute),
		teardownBackoff: backoff.New(teardownRetry, maxTeardownRetry),
	}
	m.probes = probe.New(probe.Config{Exec: executor{cfg.Runtime}, Events: cfg.Events, WasFrozen: cfg.WasFrozen, Changed: func(uid types.UID) { m.notify(uid, nil) }})
	cfg.Objects.OnChange(func(pods []types.UID) {
		for _, uid := range pods {
			m.ConfigChanged(uid)
		}
	})
	return m
}

// ConfigChanged reports that something has changed which a pod's volumes or variables are made of.
func (m *Manager) ConfigChanged(uid types.UID) {
	m.notify(uid, func(w *worker) { w.configChanged() })
}

// Run runs the manager until ctx is canceled and all operations have ended. Containers keep
// running.
func (m *Manager) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, m.shutdown)
	defer stop()
	defer wallclock.OnJump(m.RenewTokens)()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.probes.Run(ctx) })
	wg.Go(func() { m.runPLEG(ctx) })
	<-ctx.Done()
	m.shutdown()
	m.wg.Wait()
	return ctx.Err()
}

// RenewTokens renews all tokens, and checks deadlines again.
func (m *Manager) RenewTokens() {
	m.cfg.Volumes.ExpireTokens()
	m.eachWorker(func(w *worker) { w.post(func(w *worker) { w.refresh = true }) })
}

func (m *Manager) shutdown() {
	m.mu.Lock()
	m.closed = true
	workers := slices.Collect(maps.Values(m.workers))
	m.mu.Unlock()
	for _, w := range workers {
		w.timer.Stop()
	}
	m.cancel()
}

// spawn runs fn in a goroutine that Run waits for, unless the manager is closed.
func (m *Manager) spawn(fn func()) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	m.wg.Go(fn)
	return true
}

// Update handles a new or changed pod of this node. The pod is shared and is not modified.
func (m *Manager) Update(pod *corev1.Pod) {
	if nodeutil.IsMirrorPod(pod) {
		m.updateMirror(pod)
		return
	}
	w := m.worker(pod.UID)
	w.wanted.Store(true)
	w.post(func(w *worker) { w.setPod(pod) })
}

// Remove handles a pod that was deleted from the API.
func (m *Manager) Remove(pod *corev1.Pod) {
	if nodeutil.IsMirrorPod(pod) {
		m.removeMirror(pod)
		return
	}
	m.mu.Lock()
	if w := m.workers[pod.UID]; w != nil {
		w.wanted.Store(false)
	}
	m.mu.Unlock()
	m.notify(pod.UID, func(w *worker) {
		if w.pod == nil {
			w.pod = pod
		}
		w.removed = true
	})
}

// worker returns the pod's worker and creates it if there is none.
func (m *Manager) worker(uid types.UID) *worker {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.workers[uid]
	if w == nil {
		w = newWorker(m, uid)
		m.workers[uid] = w
	}
	return w
}

// notify posts a message to the pod's worker and reports whether there is one.
func (m *Manager) notify(uid types.UID, fn func(*worker)) bool {
	m.mu.Lock()
	w := m.workers[uid]
	m.mu.Unlock()
	if w == nil {
		return false
	}
	w.post(fn)
	return true
}

// forget removes a worker that has finished.
func (m *Manager) forget(w *worker) {
	w.timer.Stop()
	m.mu.Lock()
	if m.workers[w.uid] == w {
		delete(m.workers, w.uid)
	}
	m.mu.Unlock()
}

// Resync syncs all pods. Call it after a change to data that pod statuses include but that does not
// belong to a pod.
func (m *Manager) Resync() { m.eachWorker(func(w *worker) { w.post(nil) }) }

// RetryVolumes sets up volumes at once that could not be set up before. Call it when a reason for that may
// have gone.
func (m *Manager) RetryVolumes() {
	m.eachWorker(func(w *worker) {
		w.post(func(w *worker) {
			delete(w.retryAt, opSetup)
			delete(w.retryAt, opTeardown)
		})
	})
}

// eachWorker calls fn with every worker.
func (m *Manager) eachWorker(fn func(*worker)) {
	m.mu.Lock()
	workers := slices.Collect(maps.Values(m.workers))
	m.mu.Unlock()
	for _, w := range workers {
		fn(w)
	}
}
