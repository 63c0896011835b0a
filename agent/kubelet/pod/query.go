package pod

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/fieldpath"
)

// publish updates the snapshot that other goroutines read.
func (w *worker) publish() {
	s := &snapshot{pod: w.pod, status: w.status, admitted: w.admitted, setUp: w.setUp, removed: w.removed, done: w.isDone()}
	s.waitsForDevices = w.deviceErr != ""
	s.allocation, s.claim = w.allocation, w.claim()
	if before := w.snapshot.Load(); s.done && (before == nil || !before.done) {
		w.m.cfg.Devices.Release(w.uid)
		w.m.cfg.ResourceManager.Release(w.uid)
		w.m.DevicesChanged()
	}
	if len(w.runtime.sandboxes) > 0 && w.runtime.sandboxes[0].State == sandboxReady {
		s.sandbox, s.sandboxCreated = w.runtime.sandboxes[0].Id, w.runtime.sandboxes[0].CreatedAt
	}
	for i := range w.runtime.containers {
		c := &w.runtime.containers[i]
		s.containers = append(s.containers, containerSnapshot{
			name: c.Metadata.GetName(), id: c.Id, logPath: c.LogPath, image: c.GetImage().GetImage(), imageID: cmp.Or(c.ImageId, c.ImageRef),
			attempt: restartCount(c), running: c.State == stateRunning,
		})
	}
	before := w.snapshot.Swap(s)
	w.m.durations.started(before, s, w.seen)
	w.retryResizes(before, s)
}

// isDone reports whether the pod no longer uses the node's resources. Once its phase is final, the scheduler assigns them
// to others, also while the rest of it is removed.
func (w *worker) isDone() bool {
	ended := isTerminal(w.status.Phase) && w.op != nil && w.op.name == opTeardown
	return w.tornDown || w.termination != nil && (w.idle() || ended)
}

// Pods returns the node's pods with their current statuses, sorted by namespace and name.
func (m *Manager) Pods() []*corev1.Pod {
	var out []*corev1.Pod
	m.eachWorker(func(w *worker) {
		if s := w.snapshot.Load(); s != nil && s.pod != nil {
			out = append(out, s.full())
		}
	})
	slices.SortFunc(out, func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return out
}

// full returns the pod with its current status. Everything else is shared with the cache.
func (s *snapshot) full() *corev1.Pod {
	pod := *s.pod
	pod.Status = s.status
	return &pod
}

// Found is the result of Find.
type Found struct {
	Pod *corev1.Pod
	// Sandbox is the ID of the ready sandbox, "" if there is none, and SandboxCreated when it was created.
	Sandbox        string
	SandboxCreated time.Time
	containers     []containerSnapshot
	logDir         string
}

// Container is the state of a container in the runtime.
type Container struct {
	Name, ID, LogPath string
	// Image is the name of the image in the runtime.
	Image   string
	Running bool
}

// Find returns the pod with that name. If there are several, it prefers one that has not ended.
func (m *Manager) Find(namespace, name string) (Found, bool) {
	var best *snapshot
	m.eachWorker(func(w *worker) {
		s := w.snapshot.Load()
		if s == nil || s.pod == nil || s.pod.Namespace != namespace || s.pod.Name != name {
			return
		}
		if best == nil || best.done && !s.done {
			best = s
		}
	})
	if best == nil {
		return Found{}, false
	}
	return Found{Pod: best.full(), Sandbox: best.sandbox, containers: best.containers, logDir: m.cfg.Node.PodLogDir(best.pod)}, true
}

// Container returns the newest instance of the named container, or the one before it if previous is
// set.
func (f Found) Container(name string, previous bool) (Container, bool) {
	skip := previous
	for _, c := range f.containers {
		if c.name != name {
			continue
		}
		if skip {
			skip = false
			continue
		}
		return Container{Name: c.name, ID: c.id, LogPath: c.logPath, Image: c.image, Running: c.running}, true
	}
	return Container{}, false
}

// LostContainer returns a container that has ended, and of which only the log is left.
func (f Found) LostContainer(name string) (Container, bool) {
	s := findStatus(f.Pod, name)
	if s == nil || s.State.Terminated == nil {
		return Container{}, false
	}
	path := filepath.Join(f.logDir, container.LogPath(name, int(s.RestartCount)))
	_, err := os.Stat(path)
	return Container{Name: name, LogPath: path}, err == nil
}

// Sandboxes calls fn with every pod that has a ready sandbox, and its running containers.
func (m *Manager) Sandboxes(fn func(f Found, running []Container)) {
	m.eachWorker(func(w *worker) {
		s := w.snapshot.Load()
		if s == nil || s.pod == nil || s.sandbox == "" {
			return
		}
		var running []Container
		for _, c := range s.containers {
			if c.running {
				running = append(running, Container{Name: c.name, ID: c.id, LogPath: c.logPath, Image: c.image, Running: true})
			}
		}
		fn(Found{Pod: s.full(), Sandbox: s.sandbox, SandboxCreated: time.Unix(0, s.sandboxCreated), containers: s.containers}, running)
	})
}

// Probes returns the metrics of the containers' probes.
func (m *Manager) Probes() prometheus.Collector { return m.probes }

// Containers calls fn with every running container of every pod.
func (m *Manager) Containers(fn func(pod *corev1.Pod, name string, c Container)) {
	m.eachWorker(func(w *worker) {
		s := w.snapshot.Load()
		if s == nil || s.pod == nil {
			return
		}
		for _, c := range s.containers {
			if c.running {
				fn(s.pod, c.name, Container{ID: c.id, LogPath: c.logPath, Running: true})
			}
		}
	})
}

// ImageIDs returns the IDs of the images of all containers, also of dead ones.
func (m *Manager) ImageIDs() []string {
	var ids []string
	m.eachWorker(func(w *worker) {
		if s := w.snapshot.Load(); s != nil {
			for _, c := range s.containers {
				ids = append(ids, c.imageID)
			}
		}
	})
	return ids
}

// Running reports whether the container with that ID is running.
func (f Found) Running(id string) bool {
	for _, c := range f.containers {
		if c.id == id {
			return c.running
		}
	}
	return false
}

// Spec returns the definition of the pod's container with that name, nil if there is none.
func (f Found) Spec(name string) *corev1.Container { return fieldpath.Container(f.Pod, name) }
