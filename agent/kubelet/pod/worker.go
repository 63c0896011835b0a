package pod

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"skiff/agent/kubelet/container"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// worker is the actor of one pod. mu guards the inbox. All other fields belong to the goroutine
// that processes the inbox.
type worker struct {
	m   *Manager
	uid types.UID
	// seen is when the worker was created.
	seen time.Time

	mu      sync.Mutex
	inbox   []func(*worker)
	running bool
	timer   *time.Timer

	// pod is the last known object with the status from the API (for a static pod, from its mirror
	// pod). It is nil for an orphan that was found on the node.
	pod *corev1.Pod
	// allocation has the resources that the node has granted, and total their sums once they were needed. allocatedPod is
	// the version of pod to which it was applied. desired is the API's object if that asks for others.
	allocation            *allocation
	total                 *corev1.ResourceRequirements
	allocatedPod, desired *corev1.Pod
	// resizePending is why the desired resources are not allocated. undecided is true if that cannot be told yet, and
	// resizeTrigger is why it may have changed.
	resizePending *corev1.PodCondition
	undecided     bool
	resizeTrigger string
	// resize is nil until a resize has been accepted.
	resize *resize
	// removed is true once the pod was deleted from the API, or the static pod's file was removed.
	removed bool
	// orphan is true if the pod exists in the runtime but not in the API.
	orphan bool
	// leftovers is true if the pod had files, a cgroup or devices on the node when all pods became known.
	leftovers bool
	// mirror is the mirror pod of a static pod.
	mirror    *corev1.Pod
	mirroring bool

	runtime runtimeState
	stale   bool
	// runtimeLost is since when runtime cannot be refreshed.
	runtimeLost time.Time

	admitted bool
	// allocated is true once the pod has its devices. deviceErr is why a pod that has run before waits for them.
	allocated bool
	deviceErr string
	// claimsPrepared is true once the pod's ResourceClaims are. phaseWithheld is true while only they keep it from
	// having a final phase.
	claimsPrepared, phaseWithheld bool
	// setUp is true once the cgroup and the volumes exist. refresh is true if volumes with
	// configuration may be out of date.
	setUp, refresh bool
	refreshAt      time.Time
	// measuring is true while the pod's disk usage is measured. measureAt is when that is due again.
	// overLimit is set if the pod exceeds a limit.
	measuring bool
	measureAt time.Time
	overLimit *Eviction
	// termination, if not nil, is why the pod is being terminated.
	termination *termination
	// shutdown is set once the pod stops for a shutdown of the node. interrupted has the IDs of the containers that
	// shutdowns have stopped; it is nil until it was read.
	shutdown    *shutdown
	interrupted []string
	// resumed is what Config.Resumed has got last.
	resumed []corev1.PodIP
	// awaited are closed once the pod's resources are free.
	awaited []chan struct{}
	// tornDown is true once everything except the dead containers has been removed.
	tornDown bool
	// finished is true once nothing is left to do and the worker can be removed.
	finished bool

	// lan is nil unless the pod asks for an address in the LAN, and has a sandbox.
	lan *lanLink

	trace startTrace
	op    *operation
	round round
	kills map[string]*kill
	// outdated maps container names to the instances that were stopped because their definition has changed.
	outdated map[string]string
	// heldUntil is when the status may report the last of them.
	heldUntil time.Time
	// waiting maps container names to the reasons why they are not running.
	waiting map[string]waitingReason
	// retryAt maps operation names to the time of the earliest retry.
	retryAt map[string]time.Time
	wakeAt  time.Time

	status     corev1.PodStatus
	hasStatus  bool
	writing    bool
	writeAfter time.Time
	writeDelay time.Duration
	// serverFull is true if the last status was refused because the server's disk is full.
	serverFull          bool
	sandboxErr          string
	terminationMessages map[string]string

	snapshot atomic.Pointer[snapshot]
	// wanted is true from Update until Remove, also before the worker has processed them.
	wanted atomic.Bool
}

// snapshot is a worker's state for readers in other goroutines.
type snapshot struct {
	pod    *corev1.Pod
	status corev1.PodStatus
	// admitted pods count against the node's resources until done is true.
	admitted, done bool
	// allocation is that of pod. claim is the resize that it waits for, if any.
	allocation *allocation
	claim      *claim
	// setUp is true once the pod's volumes exist.
	setUp           bool
	waitsForDevices bool
	// removed is true once the API object or the static pod's file is gone.
	removed bool
	sandbox string
	// sandboxCreated is in nanoseconds since 1970.
	sandboxCreated int64
	containers     []containerSnapshot
}

type containerSnapshot struct {
	name, id, logPath, image, imageID string
	attempt                           int
	running                           bool
}

// operation is the worker's current step in starting or terminating the pod.
type operation struct {
	name, container string
	cancel          context.CancelFunc
	// hurry, if not nil, also gives up what outlasts cancel.
	hurry context.CancelFunc
}

// waitingReason is why a container is not running.
type waitingReason struct{ reason, message string }

func newWorker(m *Manager, uid types.UID) *worker {
	w := &worker{
		m: m, uid: uid, seen: time.Now(), stale: true,
		kills: map[string]*kill{}, waiting: map[string]waitingReason{}, retryAt: map[string]time.Time{}, terminationMessages: map[string]string{},
	}
	w.timer = time.AfterFunc(time.Hour, func() { w.post(nil) })
	w.timer.Stop()
	return w
}

// post adds a message to the inbox. A nil message only triggers a sync.
func (w *worker) post(fn func(*worker)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if fn == nil {
		fn = func(*worker) {}
	}
	w.inbox = append(w.inbox, fn)
	if !w.running {
		w.running = w.m.spawn(w.loop)
	}
}

// pending reports whether there are unprocessed messages.
func (w *worker) pending() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.inbox) > 0
}

// loop processes messages until the inbox is empty.
func (w *worker) loop() {
	for {
		w.mu.Lock()
		messages := w.inbox
		w.inbox = nil
		if len(messages) == 0 {
			w.running = false
			w.mu.Unlock()
			return
		}
		w.mu.Unlock()
		if w.finished || w.m.ctx.Err() != nil {
			continue
		}
		for _, fn := range messages {
			fn(w)
		}
		w.wakeAt = time.Time{}
		w.sync(w.m.ctx)
		w.endTrace()
		w.schedule()
		if w.finished {
			w.m.forget(w)
		}
	}
}

// wake schedules the next sync at the given time or earlier.
func (w *worker) wake(at time.Time) {
	if w.wakeAt.IsZero() || at.Before(w.wakeAt) {
		w.wakeAt = at
	}
}

// schedule sets the timer to the earliest time that the last sync passed to wake.
func (w *worker) schedule() {
	if w.wakeAt.IsZero() || w.finished {
		w.timer.Stop()
		return
	}
	w.timer.Reset(max(time.Until(w.wakeAt), time.Millisecond))
}

// begin starts an operation. There must be none in progress. The function that fn returns runs in
// the worker's goroutine.
func (w *worker) begin(name, containerName string, fn func(context.Context) func(*worker)) {
	ctx, cancel := context.WithCancel(w.m.ctx)
	w.op = &operation{name: name, container: containerName, cancel: cancel}
	ctx, span := w.traceStep(ctx, name, containerName)
	began, kind := time.Now(), w.operationType(name)
	if !w.m.spawn(func() {
		defer cancel()
		done := fn(ctx)
		span.End(nil)
		w.m.durations.operations.Observe(time.Since(began), kind)
		w.post(func(w *worker) {
			w.op = nil
			if done != nil {
				done(w)
			}
		})
	}) {
		cancel()
	}
}

// retryDue reports whether an operation may be tried now. If not, it schedules a sync for when it
// may.
func (w *worker) retryDue(name string) bool {
	at, ok := w.retryAt[name]
	if !ok {
		return true
	}
	if time.Until(at) <= 0 {
		delete(w.retryAt, name)
		return true
	}
	w.wake(at)
	return false
}

// retryAfter delays the next attempt of an operation.
func (w *worker) retryAfter(name string, after time.Duration) {
	w.retryAt[name] = time.Now().Add(after)
}

// setPod updates the object, unless the given version is older.
func (w *worker) setPod(pod *corev1.Pod) {
	if w.pod != nil && older(pod, w.pod) {
		return
	}
	w.pod = pod
	w.removed = false
	// Volumes can contain labels and annotations.
	w.refresh = true
}

// configChanged handles a change of a ConfigMap or Secret that the pod refers to. Operations that
// failed because it was missing are retried at once.
func (w *worker) configChanged() {
	w.refresh = true
	for name, wait := range w.waiting {
		if wait.reason == reasonConfigError {
			delete(w.retryAt, opStart+name)
		}
	}
	delete(w.retryAt, opSetup)
}

func (w *worker) log() *slog.Logger {
	if w.pod == nil {
		return w.m.cfg.Log.With("pod", string(w.uid))
	}
	return w.m.cfg.Log.With("pod", w.pod.Namespace+"/"+w.pod.Name)
}

// event records an event about the pod.
func (w *worker) event(kind, reason, message string) {
	w.m.cfg.Events.Event(container.PodRef(w.pod), kind, reason, message)
}
