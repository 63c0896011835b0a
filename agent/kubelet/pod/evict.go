package pod

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
)

// reasonEvicted is the reason of the pod's status and of the event.
const reasonEvicted = "Evicted"

// Eviction describes why a pod is stopped by the node.
type Eviction struct {
	// Signal is the reason for metrics, such as "memory.available".
	Signal string
	// Message is for the pod's status and the event, which also has the annotations.
	Message     string
	Annotations map[string]string
	// GracePeriod is in seconds.
	GracePeriod int64
	// Disruption adds the DisruptionTarget condition, because the pod was not the cause.
	Disruption bool
}

// evictions counts evictions by signal.
type evictions struct {
	mu      sync.Mutex
	signals map[string]uint64
}

func (e *evictions) add(signal string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.signals == nil {
		e.signals = map[string]uint64{}
	}
	e.signals[signal]++
}

// Evict stops a pod, which then fails. If it is being stopped already, only its grace period becomes shorter. The channel is
// closed when its resources are free.
func (m *Manager) Evict(pod *corev1.Pod, e Eviction) <-chan struct{} {
	done := make(chan struct{})
	known := m.notify(pod.UID, func(w *worker) {
		w.awaited = append(w.awaited, done)
		// A pod can make the start of a container hang, and others would be evicted in its place.
		if w.op != nil && w.op.hurry != nil {
			w.op.hurry()
		}
		switch {
		case w.tornDown:
			w.release()
		case w.termination == nil:
			w.evict(e)
		case w.grace() > e.GracePeriod:
			w.termination.grace = &e.GracePeriod
		}
	})
	if !known {
		close(done)
	}
	return done
}

func (w *worker) evict(e Eviction) {
	w.termination = &termination{phase: corev1.PodFailed, reason: reasonEvicted, message: e.Message, grace: &e.GracePeriod, disruption: e.Disruption}
	w.m.cfg.Events.AnnotatedEventf(container.PodRef(w.pod), e.Annotations, corev1.EventTypeWarning, reasonEvicted, "%s", e.Message)
	w.m.evictions.add(e.Signal)
}

// release tells those who wait that the pod's resources are free.
func (w *worker) release() {
	for _, done := range w.awaited {
		close(done)
	}
	w.awaited = nil
}

// setDisruption adds the condition that tells controllers, such as that of Jobs, that the pod did not fail by itself
// (KEP-3329). Like the phase, it is set when all containers have ended.
func (w *worker) setDisruption(s, old *corev1.PodStatus) {
	is := func(c corev1.PodCondition) bool { return c.Type == corev1.DisruptionTarget }
	if w.termination == nil || !w.termination.disruption || !isTerminal(s.Phase) || slices.ContainsFunc(s.Conditions, is) {
		return
	}
	w.addCondition(s, old, corev1.PodCondition{
		Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: corev1.PodReasonTerminationByKubelet, Message: w.termination.message,
	})
}

// Active returns the pods that use the node's resources, with their current status.
func (m *Manager) Active() []*corev1.Pod {
	var out []*corev1.Pod
	m.eachWorker(func(w *worker) {
		if s := w.snapshot.Load(); s != nil && s.pod != nil && s.admitted && !s.done {
			out = append(out, s.full())
		}
	})
	return out
}

func (m *Manager) snapshotOf(uid types.UID) *snapshot {
	m.mu.Lock()
	w := m.workers[uid]
	m.mu.Unlock()
	if w == nil {
		return nil
	}
	return w.snapshot.Load()
}

// MemoryUsage is the memory that a pod uses, in bytes, and the number of its processes and threads.
type MemoryUsage struct {
	WorkingSet, Threads int64
	// Cache is the part of the working set that the kernel can reclaim while the pod runs.
	Cache int64
	// Containers has the working sets of the running containers, by name.
	Containers map[string]int64
}

// MemoryUsage returns the memory usage of a pod, false if it is unknown. A pod without a cgroup uses nothing.
func (m *Manager) MemoryUsage(pod *corev1.Pod) (MemoryUsage, bool) {
	s := m.snapshotOf(pod.UID)
	if m.cfg.Cgroups == nil || s == nil {
		return MemoryUsage{}, false
	}
	read, path := m.cfg.Cgroups.Reader(), m.cfg.Cgroups.PodPath(pod.UID, container.QOS(pod))
	defer read.Close()
	all, err := read.Basic(path)
	if err != nil {
		return MemoryUsage{}, errors.Is(err, fs.ErrNotExist)
	}
	out := MemoryUsage{
		WorkingSet: int64(all.Memory.WorkingSet()) + contentMemory(m.cfg.Volumes, pod),
		Cache:      max(int64(all.Memory.WorkingSet())-int64(all.Memory.Unreclaimable()), 0),
		Threads:    int64(read.Threads(path)), Containers: map[string]int64{},
	}
	for _, c := range s.containers {
		if !c.running {
			continue
		}
		if usage, err := containerUsage(read, path, c.id); err == nil {
			out.Containers[c.name] = int64(usage.Memory.WorkingSet())
		}
	}
	return out, true
}

// contentMemory returns the memory that the content of Secrets and the like occupies in the pod's volumes, in bytes. The kubelet
// writes it, so it is not in the pod's cgroup.
func contentMemory(volumes container.Volumes, pod *corev1.Pod) (sum int64) {
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		if v.Secret == nil && v.Projected == nil && v.DownwardAPI == nil {
			continue
		}
		var st unix.Statfs_t
		if at, err := volumes.Volume(pod, v.Name); err == nil && unix.Statfs(at.Path, &st) == nil && st.Type == unix.TMPFS_MAGIC {
			sum += int64(st.Blocks-st.Bfree) * int64(st.Bsize)
		}
	}
	return sum
}

// containerUsage reads the usage of a container.
func containerUsage(read *cgroup.Reader, pod, id string) (usage *cgroup.Usage, err error) {
	for _, path := range cgroup.ContainerPaths(pod, id) {
		if usage, err = read.Basic(path); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return usage, err
}

// RemoveDeadContainers removes the containers of pods that have ended, with their files and logs. Normally, they are kept until
// the pod is deleted. It waits until they are gone or ctx ends.
func (m *Manager) RemoveDeadContainers(ctx context.Context) {
	var ended []*worker
	m.eachWorker(func(w *worker) {
		if s := w.snapshot.Load(); s != nil && s.done && len(s.containers) > 0 {
			ended = append(ended, w)
		}
	})
	removed := make(chan struct{}, len(ended))
	for _, w := range ended {
		w.post(func(w *worker) { w.purge(func() { removed <- struct{}{} }) })
	}
	for range ended {
		select {
		case <-removed:
		case <-ctx.Done(): // a worker that has finished in the meantime does not answer
			return
		case <-m.ctx.Done():
			return
		}
	}
}

// purge removes what is left of a pod that has ended, and calls done.
func (w *worker) purge(done func()) {
	if w.op != nil || !w.tornDown || w.isDeleted() || !w.endIsRecorded() {
		done()
		return
	}
	pod, v, m := w.pod, w.runtime, w.m
	w.begin(opTeardown, "", func(ctx context.Context) func(*worker) {
		defer done()
		err := m.tearDown(ctx, pod, v, true)
		return func(w *worker) {
			w.stale = true
			if err != nil && m.ctx.Err() == nil {
				w.log().Warn("cannot remove the containers of a pod that has ended", "err", err)
			}
		}
	})
}

// endIsRecorded reports whether the API knows that the pod has ended. Until then, only its dead containers tell that: without
// them, a restarted kubelet would run the pod again. The same applies to static pods.
func (w *worker) endIsRecorded() bool {
	if isStatic(w.pod) {
		return false
	}
	w.updateStatus()
	return isTerminal(w.status.Phase) && !w.writing && !w.statusDiffers()
}
