// Package probe runs the startup, liveness and readiness probes of a node's containers.
//
// One goroutine schedules all probes with a heap. A probe has its own goroutine only while it runs.
// Results are stored per container and returned by Ready, Started and Failed. Config.Changed is
// called when a result changes.
package probe

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
)

// Kind is a kind of probe.
type Kind int

// The kinds of probes. Startup comes first, because the others wait for it.
const (
	Startup Kind = iota
	Liveness
	Readiness
	kinds
)

// String returns the name of the kind in events.
func (k Kind) String() string { return [...]string{"Startup", "Liveness", "Readiness"}[k] }

// Result is the current result of a probe.
type Result int

// A result is Unknown until a threshold is reached.
const (
	Unknown Result = iota
	Success
	Failure
)

// Executor runs commands in containers.
type Executor interface {
	// ExecSync returns the exit code and the combined output of a command. If the command exceeds
	// the timeout, the error wraps context.DeadlineExceeded.
	ExecSync(ctx context.Context, containerID string, cmd []string, timeout time.Duration) (code int, output []byte, err error)
}

// Config configures a Manager.
type Config struct {
	Exec   Executor
	Events record.EventRecorder
	// Changed is called with the pod's UID when one of its results has changed. It must not block.
	Changed func(uid types.UID)
	// WasFrozen reports whether a backup has frozen a pod since a time. Then a failure does not count. It may be nil.
	WasFrozen func(uid types.UID, since time.Time) bool
}

// Manager runs probes. It is safe for concurrent use.
type Manager struct {
	cfg  Config
	wake chan struct{}
	wg   sync.WaitGroup

	mu     sync.Mutex
	pods   map[types.UID]map[key]*worker
	heap   schedule
	failed map[string]Kind
}

type key struct {
	container string
	kind      Kind
}

// worker is one probe of one container. The Manager's mutex guards its fields.
type worker struct {
	pod   *corev1.Pod
	uid   types.UID
	name  string
	kind  Kind
	spec  *corev1.Probe
	podIP string

	// id is the ID of the running container, "" if there is none.
	id        string
	started   time.Time
	result    Result
	last      Result
	resultRun int32
	// busy is true while an attempt runs. suspended is true if no more attempts are needed, because
	// the container will be restarted or the pod is being stopped.
	busy, suspended bool
	// generation is incremented to invalidate the result of a running attempt.
	generation int

	due     time.Time
	index   int // index in the heap, -1 if not scheduled
	regular time.Time
	eager   time.Duration
	counts  counts
}

// New returns a Manager. Call Run to start it.
func New(cfg Config) *Manager {
	return &Manager{cfg: cfg, wake: make(chan struct{}, 1), pods: map[types.UID]map[key]*worker{}, failed: map[string]Kind{}}
}

// Container is a running container.
type Container struct {
	ID      string
	Started time.Time
	// Ready and IsStarted are the container's last known status, from before the kubelet started.
	Ready, IsStarted bool
}

// UpdatePod starts and stops probes to match the pod's running containers. podIP is the target of
// network probes.
func (m *Manager) UpdatePod(pod *corev1.Pod, podIP string, running map[string]Container) {
	m.mu.Lock()
	defer m.mu.Unlock()
	workers := m.pods[pod.UID]
	visit(pod, func(c *corev1.Container) {
		for kind := range kinds {
			spec := specOf(c, kind)
			k := key{c.Name, kind}
			w := workers[k]
			if spec == nil || w == nil && running[c.Name].ID == "" {
				continue
			}
			if w == nil {
				w = &worker{uid: pod.UID, name: c.Name, kind: kind, index: -1}
				if workers == nil {
					workers = map[key]*worker{}
					m.pods[pod.UID] = workers
				}
				workers[k] = w
			}
			w.pod, w.spec, w.podIP = pod, spec, podIP
			m.assign(w, running[c.Name])
		}
	})
	m.reschedule()
}

// assign makes w probe the container c. An empty c stops the probe.
func (m *Manager) assign(w *worker, c Container) {
	if w.id == c.ID {
		if w.id != "" && w.index < 0 && !w.busy && !w.suspended {
			m.arm(w)
		}
		return
	}
	delete(m.failed, w.id)
	w.id, w.started = c.ID, c.Started
	w.generation++
	w.busy, w.suspended, w.last, w.resultRun = false, false, Unknown, 0
	w.result = initial(w.kind, c)
	m.remove(w)
	if c.ID == "" {
		return
	}
	w.eager = eagerDelay(w)
	w.regular = w.started.Add(seconds(w.spec.InitialDelaySeconds))
	if now := time.Now(); w.regular.Before(now) {
		w.regular = now
		if now.Sub(w.started) > seconds(w.spec.PeriodSeconds) {
			// After a restart, the kubelet finds many running containers at once. Spread their
			// probes.
			w.regular = now.Add(spread(seconds(w.spec.PeriodSeconds)))
			w.eager = 0
		}
	}
	w.due = w.regular
	m.arm(w)
}

// initial returns the result before the first attempt.
func initial(kind Kind, c Container) Result {
	switch {
	case kind == Liveness, kind == Readiness && c.Ready, kind == Startup && c.IsStarted:
		return Success
	}
	return Unknown
}

// arm schedules w if it may run now. Startup probes run until the container has started, the others
// only after that.
func (m *Manager) arm(w *worker) {
	if w.id == "" || w.index >= 0 || w.busy || w.suspended {
		return
	}
	started := m.startedLocked(w.uid, w.name)
	if (w.kind == Startup) == started {
		return
	}
	m.push(w)
}

func (m *Manager) startedLocked(uid types.UID, container string) bool {
	s := m.pods[uid][key{container, Startup}]
	return s == nil || s.result == Success
}

// Started reports whether a running container has started. This is the case if its startup probe
// has succeeded or if it has none.
func (m *Manager) Started(uid types.UID, c *corev1.Container, id string) bool {
	if c.StartupProbe == nil {
		return true
	}
	return m.resultOf(uid, c.Name, Startup, id) == Success
}

// Ready reports whether a running container is ready.
func (m *Manager) Ready(uid types.UID, c *corev1.Container, id string) bool {
	if c.ReadinessProbe == nil {
		return true
	}
	return m.resultOf(uid, c.Name, Readiness, id) == Success
}

func (m *Manager) resultOf(uid types.UID, container string, kind Kind, id string) Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.pods[uid][key{container, kind}]
	if w == nil || w.id != id {
		return Unknown
	}
	return w.result
}

// Failed reports whether a container must be restarted, and which kind of probe failed.
func (m *Manager) Failed(id string) (Kind, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	kind, ok := m.failed[id]
	return kind, ok
}

// StopLivenessAndStartup stops the pod's liveness and startup probes. It is used when the pod is
// being stopped, so that they do not restart containers.
func (m *Manager) StopLivenessAndStartup(uid types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k, w := range m.pods[uid] {
		if k.kind != Readiness {
			w.suspended = true
			w.generation++
			m.remove(w)
			delete(m.failed, w.id)
		}
	}
}

// RemovePod stops all probes of a pod and removes their results.
func (m *Manager) RemovePod(uid types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.pods[uid] {
		w.generation++
		m.remove(w)
		delete(m.failed, w.id)
	}
	delete(m.pods, uid)
}

// visit calls fn with every container that can have probes.
func visit(pod *corev1.Pod, fn func(*corev1.Container)) {
	for i := range pod.Spec.InitContainers {
		fn(&pod.Spec.InitContainers[i])
	}
	for i := range pod.Spec.Containers {
		fn(&pod.Spec.Containers[i])
	}
}

func specOf(c *corev1.Container, kind Kind) *corev1.Probe {
	switch kind {
	case Startup:
		return c.StartupProbe
	case Liveness:
		return c.LivenessProbe
	}
	return c.ReadinessProbe
}
