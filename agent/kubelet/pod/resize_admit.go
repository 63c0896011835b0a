package pod

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/container"
)

const (
	// deferredRetry is how often a deferred resize is tried without a reason, as in upstream: the node may have grown.
	deferredRetry = 3 * time.Minute
	// settleRetry is how often a resize checks whether the node's other pods are known, after a start of the kubelet.
	settleRetry = 100 * time.Millisecond
)

// Reasons why a deferred resize is tried again, in upstream's words.
const (
	triggerUpdated    = "pod_updated"
	triggerResized    = "pod_resized"
	triggerRemoved    = "pods_removed"
	triggerTerminated = "pod_terminated"
	triggerPeriodic   = "periodic_retry"
)

// resizableResources are those that a resize can change.
var resizableResources = []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory}

// claim is a pod's wish for other resources, as the workers of other pods see it.
type claim struct {
	allocated, desired *corev1.Pod
	// since is when it was deferred, the zero time if it was not.
	since time.Time
}

// claim returns the resize that the pod waits for, nil if there is none that the node may accept.
func (w *worker) claim() *claim {
	if w.desired == nil || w.termination != nil {
		return nil
	}
	c := &claim{allocated: w.pod, desired: w.desired}
	if p := w.resizePending; p != nil && p.Reason == corev1.PodReasonDeferred {
		c.since = p.LastTransitionTime.Time
	} else if p != nil && p.ObservedGeneration == w.desired.Generation {
		return nil
	}
	return c
}

// admitResize allocates the resources that the pod asks for, or records why it cannot have them (KEP-1287).
func (w *worker) admitResize() {
	trigger := cmp.Or(w.resizeTrigger, triggerPeriodic)
	w.undecided, w.resizeTrigger = false, ""
	switch {
	case w.desired == nil:
		w.clearPending("reverted")
		return
	case w.op != nil && w.op.name == opResize:
		w.undecided = true
		return
	case !w.m.settled():
		w.undecided = true
		w.wake(time.Now().Add(settleRetry))
		return
	}
	if r := w.m.infeasible(w.pod, w.desired); r != nil {
		if w.setPending(corev1.PodReasonInfeasible, &rejection{corev1.PodReasonInfeasible, r.message}) {
			w.m.resizes.count(descInfeasibleResizes, r.reason)
		}
		return
	}
	w.publish() // whoever frees something from now on must know of the claim
	w.m.admitting.Lock()
	defer w.m.admitting.Unlock()
	node, err := w.m.cfg.GetNode()
	if err != nil {
		w.undecided = true
		w.wake(time.Now().Add(time.Second))
		return
	}
	if r := w.m.fitsResize(w, node); r != nil {
		w.setPending(corev1.PodReasonDeferred, r)
		w.wake(time.Now().Add(deferredRetry))
		return
	}
	if p := w.resizePending; p != nil && p.Reason == corev1.PodReasonDeferred {
		if p.ObservedGeneration != w.desired.Generation {
			trigger = triggerUpdated
		}
		w.m.resizes.count(descAcceptedResizes, trigger)
	}
	w.acceptResize()
}

// acceptResize makes the desired resources the allocated ones. Other pods must not be admitted meanwhile.
func (w *worker) acceptResize() {
	if w.resize == nil {
		w.resize = &resize{}
	}
	w.beginResize()
	w.pod, w.allocatedPod, w.desired = w.desired, w.desired, nil
	w.allocation, w.total = newAllocation(w.pod), nil
	w.refresh = true // for the downward API
	for c := range resizable(w.pod) {
		delete(w.retryAt, opStart+c.Name)
	}
	w.clearPending("accepted")
	w.resizeEvent(corev1.EventTypeNormal, "ResizeStarted", "started", w.pod, w.pod.Generation, "")
	w.publish()
}

// setPending sets the PodResizePending condition, and reports whether that is news.
func (w *worker) setPending(reason string, r *rejection) bool {
	now, before := metav1.Now(), w.resizePending
	c := &corev1.PodCondition{
		Type: corev1.PodResizePending, Status: corev1.ConditionTrue, Reason: reason, Message: r.message,
		ObservedGeneration: w.desired.Generation, LastTransitionTime: now,
	}
	same := before != nil && before.Reason == reason
	if same {
		c.LastTransitionTime = before.LastTransitionTime
	}
	w.resizePending = c
	if same && before.ObservedGeneration == c.ObservedGeneration {
		return false
	}
	w.resizeEvent(corev1.EventTypeWarning, "Resize"+reason, r.reason, w.desired, c.ObservedGeneration, r.message)
	return true
}

// clearPending removes the PodResizePending condition. resolution is the reason, for metrics.
func (w *worker) clearPending(resolution string) {
	if p := w.resizePending; p != nil && p.Reason == corev1.PodReasonDeferred {
		w.m.durations.deferrals.Observe(max(time.Since(p.LastTransitionTime.Time), 0), resolution, priorityBucket(w.pod))
	}
	w.resizePending = nil
}

// settled reports whether the resources of all pods that ran before the kubelet started are counted.
func (m *Manager) settled() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.allCounted || !m.sourcesReady {
		return m.allCounted
	}
	for _, w := range m.workers {
		if w.wanted.Load() && w.snapshot.Load() == nil {
			return false
		}
	}
	m.allCounted = true
	return true
}

// infeasible returns why this node will never accept a resize, nil if it may. The reason is for metrics.
func (m *Manager) infeasible(allocated, desired *corev1.Pod) *rejection {
	changed := map[corev1.ResourceName]bool{}
	after := slices.Collect(resizable(desired))
	for i, c := range slices.Collect(resizable(allocated)) {
		from, to := computeOf(c.Resources, nil), computeOf(after[i].Resources, nil)
		changed[corev1.ResourceCPU] = changed[corev1.ResourceCPU] || from.CPU.Request != to.CPU.Request
		if from.Memory.Request == to.Memory.Request {
			continue
		}
		changed[corev1.ResourceMemory] = true
		// The request determines the share of the swap space, which the container may be using.
		if !restartsFor(c, corev1.ResourceMemory) && (m.cfg.Node.MaySwap(allocated, c) || m.cfg.Node.MaySwap(desired, after[i])) {
			return &rejection{"swap_limitation", "In-place resize of containers with swap is not supported."}
		}
	}
	const static = "Resize is infeasible for Guaranteed Pods alongside %s Manager policy %q"
	switch {
	case container.QOS(desired) != corev1.PodQOSGuaranteed:
	case m.cfg.StaticCPUPolicy && changed[corev1.ResourceCPU]:
		return &rejection{"guaranteed_pod_cpu_manager_static_policy", fmt.Sprintf(static, "CPU", "static")}
	case m.cfg.StaticMemoryPolicy && changed[corev1.ResourceMemory]:
		return &rejection{"guaranteed_pod_memory_manager_static_policy", fmt.Sprintf(static, "Memory", "Static")}
	}
	return nil
}

// fitsResize returns why the node has no room for the worker's resize now, nil if it has. Room that is enough for a resize
// with precedence is left to that one, so it does not matter which worker looks first.
func (m *Manager) fitsResize(self *worker, node *corev1.Node) *rejection {
	own := self.claim()
	if own == nil { // it was infeasible before the kubelet's settings changed
		own = &claim{allocated: self.pod, desired: self.desired}
	}
	used := map[corev1.ResourceName]int64{}
	count := func(pod *corev1.Pod) {
		requests := podRequests(pod)
		for _, name := range resizableResources {
			used[name] += amount(name, requests)
		}
	}
	count(self.pod)
	var ahead []*claim
	m.eachWorker(func(w *worker) {
		if s := w.snapshot.Load(); w != self && s != nil && s.admitted && !s.done {
			count(s.pod)
			if s.claim != nil && compareClaims(s.claim, own) < 0 {
				ahead = append(ahead, s.claim)
			}
		}
	})
	slices.SortFunc(ahead, compareClaims)
	for _, c := range ahead {
		c.reserve(used, node)
	}
	return own.reserve(used, node)
}

// reserve adds to used what the pod needs in addition to what it has, or returns why the node does not have that much.
func (c *claim) reserve(used map[corev1.ResourceName]int64, node *corev1.Node) *rejection {
	has, wants := podRequests(c.allocated), podRequests(c.desired)
	for _, name := range resizableResources {
		want, capacity := amount(name, wants), amount(name, node.Status.Allocatable)
		if others := used[name] - amount(name, has); want > amount(name, has) && want > capacity-others {
			return insufficient(name, want, others, capacity)
		}
	}
	for _, name := range resizableResources {
		used[name] += max(amount(name, wants)-amount(name, has), 0)
	}
	return nil
}

// compareClaims sorts resizes in upstream's order: by the pods' priority, then guaranteed pods, then those that have waited
// longer. Upstream begins with those that ask for no more, which need no room here.
func compareClaims(a, b *claim) int {
	rank := func(c *claim) (guaranteed, deferred int) {
		if container.QOS(c.desired) == corev1.PodQOSGuaranteed {
			guaranteed = 1
		}
		if !c.since.IsZero() {
			deferred = 1
		}
		return guaranteed, deferred
	}
	aGuaranteed, aDeferred := rank(a)
	bGuaranteed, bDeferred := rank(b)
	return cmp.Or(
		cmp.Compare(ptr.Deref(b.desired.Spec.Priority, 0), ptr.Deref(a.desired.Spec.Priority, 0)),
		cmp.Compare(bGuaranteed, aGuaranteed), cmp.Compare(bDeferred, aDeferred), a.since.Compare(b.since), cmp.Compare(a.desired.UID, b.desired.UID),
	)
}

// retryResizes wakes the pods that wait for room, if this pod's change from one snapshot to the next may have made some.
func (w *worker) retryResizes(before, now *snapshot) {
	var trigger string
	switch {
	case before == nil || !before.admitted || before.done:
		return
	case (now.done || !now.admitted) && (now.removed || now.pod.DeletionTimestamp != nil):
		trigger = triggerRemoved
	case now.done || !now.admitted:
		trigger = triggerTerminated
	case before.allocation != now.allocation:
		trigger = triggerResized
	case before.claim != nil && (now.claim == nil || now.claim.desired.Generation != before.claim.desired.Generation || !now.claim.since.Equal(before.claim.since)):
		trigger = triggerUpdated
	default:
		return
	}
	w.m.eachWorker(func(other *worker) {
		if s := other.snapshot.Load(); other != w && s != nil && s.claim != nil {
			other.post(func(w *worker) { w.resizeTrigger = trigger })
		}
	})
}
