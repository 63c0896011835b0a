// Package queue holds the pods that are waiting for a node:
//
//	active         ready to be scheduled, in scheduling order
//	early          failed once or twice, retried after a delay or when no pod is active
//	backing off    failed recently, retried after a delay
//	unschedulable  fit on no node; retried after an event that may help
//	gated          held back by a PreEnqueue plugin
package queue

import (
	"container/heap"
	"context"
	"maps"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"skiff/internal/chans"
	"skiff/scheduler/framework"
)

const (
	initialBackoff = time.Second
	maxBackoff     = 10 * time.Second
	// maxInUnschedulable is the time after which an unschedulable pod is retried without a relevant
	// event, in case a plugin's hint was wrong.
	maxInUnschedulable = 5 * time.Minute
	// earlyRetries is the number of retries of a rejected pod that do not wait for the backoff if no pod is
	// active. A pod is often created a moment before what it needs, such as a volume.
	earlyRetries = 3
)

// Plugins is the part of the framework that the queue uses.
type Plugins interface {
	Less(a, b *framework.QueuedPodInfo) bool
	PreEnqueue(*corev1.Pod) *framework.Status
	IsSchedulableAfter(*framework.QueuedPodInfo, framework.ClusterEvent) bool
}

type podState int

const (
	active podState = iota
	early
	backingOff
	unschedulable
	gated
	// inFlight means that Pop returned the pod and neither AddUnschedulable nor Delete was called.
	inFlight
)

type item struct {
	framework.QueuedPodInfo
	state podState
	// index is the item's position in its heap.
	index int
	// due is the time when a pod that is backing off or unschedulable is retried.
	due time.Time
	// inFlightEvents contains the events since the pod was popped, up to maxInFlightEvents.
	inFlightEvents []framework.ClusterEvent
}

// maxInFlightEvents limits the memory for a pod that waits for its volumes for minutes. After so many
// events, one of them has probably helped.
const maxInFlightEvents = 100

func (it *item) record(ev framework.ClusterEvent) {
	if len(it.inFlightEvents) < maxInFlightEvents {
		it.inFlightEvents = append(it.inFlightEvents, ev)
	}
}

// Queue holds pending pods. It is safe for concurrent use.
type Queue struct {
	plugins Plugins

	mu    sync.Mutex
	items map[types.UID]*item
	// listening contains the items that events are relevant for: unschedulable and in-flight ones.
	listening map[*item]bool
	active    podHeap
	early     podHeap
	backoff   podHeap
	// wake wakes Pop after a change of a heap.
	wake chan struct{}
}

// New returns an empty queue.
func New(plugins Plugins) *Queue {
	q := &Queue{plugins: plugins, items: map[types.UID]*item{}, listening: map[*item]bool{}, wake: make(chan struct{}, 1)}
	q.active.less = func(a, b *item) bool { return plugins.Less(&a.QueuedPodInfo, &b.QueuedPodInfo) }
	q.early.less = func(a, b *item) bool {
		if x, y := a.due.Truncate(time.Second), b.due.Truncate(time.Second); !x.Equal(y) {
			return x.Before(y)
		}
		return plugins.Less(&a.QueuedPodInfo, &b.QueuedPodInfo)
	}
	q.backoff.less = func(a, b *item) bool { return a.due.Before(b.due) }
	return q
}

// Set adds or updates a pod that has no node yet.
func (q *Queue) Set(pod *corev1.Pod) {
	q.mu.Lock()
	defer q.mu.Unlock()
	it, ok := q.items[pod.UID]
	if !ok {
		it = &item{PodInfo: framework.NewPodInfo(pod), Since: time.Now(), state: gated}
		q.items[pod.UID] = it
		q.enqueue(it)
		return
	}
	ev := framework.ClusterEvent{Action: framework.PodUpdated, Old: it.Pod, New: pod}
	changed := specChanged(it.Pod, pod)
	it.PodInfo = framework.NewPodInfo(pod)
	switch it.state {
	case gated:
		q.enqueue(it)
	case active, early, backingOff:
		q.fix(it)
	case inFlight:
		if changed {
			it.record(ev)
		}
	case unschedulable:
		if changed && q.plugins.IsSchedulableAfter(&it.QueuedPodInfo, ev) {
			q.retry(it)
		}
	}
}

// specChanged reports whether the spec, the labels or the names of resource claims changed. It ignores the
// rest of the status, which the scheduler itself writes.
func specChanged(a, b *corev1.Pod) bool {
	return a.Generation != b.Generation || a.ResourceVersion != b.ResourceVersion && !maps.Equal(a.Labels, b.Labels) ||
		!resourceclaim.PodStatusEqual(a.Status.ResourceClaimStatuses, b.Status.ResourceClaimStatuses)
}

// enqueue makes a new or gated item active, unless a plugin gates it.
func (q *Queue) enqueue(it *item) {
	if s := q.plugins.PreEnqueue(it.Pod); !s.IsSuccess() {
		q.move(it, gated)
		return
	}
	q.move(it, active)
}

// Delete removes a pod that was deleted or has a node.
func (q *Queue) Delete(uid types.UID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if it, ok := q.items[uid]; ok {
		q.leave(it)
		delete(q.items, uid)
	}
}

// Has reports whether the pod still needs a node.
func (q *Queue) Has(uid types.UID) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.items[uid] != nil
}

// MoveOnEvent schedules a retry for the unschedulable pods that ev may help.
func (q *Queue) MoveOnEvent(ev framework.ClusterEvent) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for it := range q.listening {
		switch {
		case it.state == inFlight:
			it.record(ev)
		case q.plugins.IsSchedulableAfter(&it.QueuedPodInfo, ev):
			q.retry(it)
		}
	}
}

// Hurry ends the backoff of the selected pods. It is for those whose attempts could not have succeeded, and now can.
func (q *Queue) Hurry(selected func(*corev1.Pod) bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, it := range q.items {
		if selected(it.Pod) {
			if it.Attempts = 0; it.state == backingOff {
				q.retry(it)
			}
		}
	}
}

// Pop blocks until a pod is ready and returns it, or returns ctx's error. The pod is in flight
// until AddUnschedulable or Delete is called for it.
func (q *Queue) Pop(ctx context.Context) (*framework.QueuedPodInfo, error) {
	for {
		pod, wait := q.next()
		if pod != nil {
			return pod, nil
		}
		if err := q.sleep(ctx, wait); err != nil {
			return nil, err
		}
	}
}

// next removes and returns the first active pod. If there is none, it returns the time until a pod
// is due, or 0 if no pod is backing off.
func (q *Queue) next() (*framework.QueuedPodInfo, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	for _, h := range []*podHeap{&q.early, &q.backoff} {
		for h.Len() > 0 && !h.list[0].due.After(now) {
			q.move(h.list[0], active)
		}
	}
	if q.active.Len() == 0 && q.early.Len() > 0 {
		q.move(q.early.list[0], active)
	}
	if q.active.Len() > 0 {
		it := q.active.list[0]
		it.inFlightEvents = nil
		q.move(it, inFlight)
		pod := it.QueuedPodInfo
		return &pod, 0
	}
	if q.backoff.Len() > 0 {
		return nil, q.backoff.list[0].due.Sub(now)
	}
	return nil, 0
}

func (q *Queue) sleep(ctx context.Context, wait time.Duration) error {
	var due <-chan time.Time
	if wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-q.wake:
	case <-due:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// AddUnschedulable returns a popped pod to the queue after a failed cycle. by contains the names of
// the plugins that rejected the pod; it is empty if the cycle failed with an error.
// AddUnschedulable returns false if the pod was deleted in the meantime.
func (q *Queue) AddUnschedulable(uid types.UID, by map[string]bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	it, ok := q.items[uid]
	if !ok || it.state != inFlight {
		return false
	}
	it.Attempts++
	it.RejectedBy = by
	missed := it.inFlightEvents
	it.inFlightEvents = nil
	if len(by) == 0 || len(missed) == maxInFlightEvents {
		q.retry(it)
		return true
	}
	for _, ev := range missed {
		if q.plugins.IsSchedulableAfter(&it.QueuedPodInfo, ev) {
			q.retry(it)
			return true
		}
	}
	it.due = time.Now().Add(maxInUnschedulable)
	q.move(it, unschedulable)
	return true
}

// retry makes an item active after its backoff, or earlier.
func (q *Queue) retry(it *item) {
	it.due = time.Now().Add(backoff(it.Attempts))
	if len(it.RejectedBy) > 0 && it.Attempts <= earlyRetries {
		q.move(it, early)
		return
	}
	q.move(it, backingOff)
}

func backoff(attempts int) time.Duration {
	d := initialBackoff
	for i := 1; i < attempts && d < maxBackoff; i++ {
		d *= 2
	}
	return min(d, maxBackoff)
}

// Len returns the number of pods in each state.
func (q *Queue) Len() (activePods, backingOffPods, unschedulablePods, gatedPods int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	counts := map[podState]int{}
	for _, it := range q.items {
		counts[it.state]++
	}
	return counts[active], counts[early] + counts[backingOff], counts[unschedulable], counts[gated]
}

func (q *Queue) move(it *item, to podState) {
	q.leave(it)
	it.state = to
	if to == unschedulable || to == inFlight {
		q.listening[it] = true
	}
	if h := q.heapOf(to); h != nil {
		heap.Push(h, it)
		q.signal()
	}
}

func (q *Queue) leave(it *item) {
	delete(q.listening, it)
	if h := q.heapOf(it.state); h != nil && it.index < h.Len() && h.list[it.index] == it {
		heap.Remove(h, it.index)
	}
}

func (q *Queue) fix(it *item) { heap.Fix(q.heapOf(it.state), it.index) }

// heapOf returns the heap for a state, or nil. Unschedulable pods share the heap of pods that back
// off, with a longer delay.
func (q *Queue) heapOf(p podState) *podHeap {
	switch p {
	case active:
		return &q.active
	case early:
		return &q.early
	case backingOff, unschedulable:
		return &q.backoff
	}
	return nil
}

func (q *Queue) signal() {
	chans.Notify(q.wake)
}
