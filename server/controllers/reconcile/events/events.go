// Package events records core/v1 events like upstream's controllers. It aggregates similar events,
// counts equal ones and applies a spam filter per object, but does not need the goroutines of
// client-go's broadcaster. A Broadcaster runs a goroutine only while there are events to send.
package events

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/tools/reference"
	"k8s.io/utils/clock"

	"skiff/internal/host/memory"
	"skiff/internal/kube/identity"
)

// maxPendingBytes limits the memory of unsent events. Further events are dropped, because events
// must not delay the actual work or exhaust memory. They are sent one at a time, so they fall behind
// in a burst: the limit leaves room for the events of more than 10,000 pods that are scheduled at once.
const maxPendingBytes = 6 << 20

// pendingEvent is what is needed to build an event, at less than half of its size.
type pendingEvent struct {
	regarding                  *corev1.ObjectReference
	from                       *recorder
	annotations                map[string]string
	eventType, reason, message string
	at                         time.Time
	// size is its memory in bytes.
	size int
}

func (p *pendingEvent) estimateSize() int {
	n := 256 + p.regarding.Size() + len(p.message)
	for key, value := range p.annotations {
		n += len(key) + len(value)
	}
	return n
}

func (p *pendingEvent) event() *corev1.Event {
	return &corev1.Event{
		Name: fmt.Sprintf("%v.%x", p.regarding.Name, p.at.UnixNano()), Namespace: cmp.Or(p.regarding.Namespace, metav1.NamespaceDefault),
		Annotations:    p.annotations,
		InvolvedObject: *p.regarding, Reason: p.reason, Message: p.message, Type: p.eventType,
		FirstTimestamp: metav1.NewTime(p.at), LastTimestamp: metav1.NewTime(p.at), Count: 1,
		Source:              corev1.EventSource{Component: p.from.component, Host: p.from.host},
		ReportingController: p.from.component, ReportingInstance: p.from.host,
	}
}

// Broadcaster sends the events of its recorders.
type Broadcaster struct {
	client     kubernetes.Interface
	clock      clock.PassiveClock
	log        *slog.Logger
	correlator atomic.Pointer[record.EventCorrelator]
	burst      memory.Burst

	mu      sync.Mutex
	pending []*pendingEvent
	// bytes is the size of pending.
	bytes   int
	sending bool
	closed  bool
	wg      sync.WaitGroup
	ctx     context.Context
	cancel  context.CancelFunc
}

// NewBroadcaster returns a Broadcaster that writes with client.
func NewBroadcaster(client kubernetes.Interface, c clock.PassiveClock, log *slog.Logger) *Broadcaster {
	ctx, cancel := context.WithCancel(context.Background())
	b := &Broadcaster{client: client, clock: c, log: log, ctx: ctx, cancel: cancel}
	b.burst.Size, b.burst.Over = 128, b.resetCorrelator
	b.resetCorrelator()
	return b
}

// resetCorrelator forgets earlier events. One that recurs gets a new object.
func (b *Broadcaster) resetCorrelator() {
	b.correlator.Store(record.NewEventCorrelatorWithOptions(record.CorrelatorOptions{LRUCacheSize: 512, Clock: b.clock}))
}

// NewRecorder returns a recorder for events with component as their source.
func (b *Broadcaster) NewRecorder(component string) record.EventRecorder {
	return b.NewRecorderAs(nil, component)
}

// NewRecorderAs is like NewRecorder, for events that are written as u; see identity.With.
func (b *Broadcaster) NewRecorderAs(u *identity.User, component string) record.EventRecorder {
	return &recorder{broadcaster: b, user: u, component: component}
}

// NewNodeRecorder is like NewRecorderAs, for a component that runs on each node. Its events name the node.
func (b *Broadcaster) NewNodeRecorder(u *identity.User, component, node string) record.EventRecorder {
	return &recorder{broadcaster: b, user: u, component: component, host: node}
}

// Close drops unsent events and waits for the request in progress.
func (b *Broadcaster) Close() {
	b.mu.Lock()
	b.closed = true
	b.pending = nil
	b.mu.Unlock()
	b.cancel()
	b.wg.Wait()
}

type recorder struct {
	broadcaster *Broadcaster
	user        *identity.User
	component   string
	host        string
}

// Event implements record.EventRecorder.
func (r *recorder) Event(object runtime.Object, eventtype, reason, message string) {
	r.record(object, nil, eventtype, reason, message)
}

// Eventf implements record.EventRecorder.
func (r *recorder) Eventf(object runtime.Object, eventtype, reason, format string, args ...any) {
	r.record(object, nil, eventtype, reason, fmt.Sprintf(format, args...))
}

// AnnotatedEventf implements record.EventRecorder.
func (r *recorder) AnnotatedEventf(object runtime.Object, annotations map[string]string, eventtype, reason, format string, args ...any) {
	r.record(object, annotations, eventtype, reason, fmt.Sprintf(format, args...))
}

func (r *recorder) record(object runtime.Object, annotations map[string]string, eventtype, reason, message string) {
	ref, err := reference.GetReference(scheme.Scheme, object)
	if err != nil {
		r.broadcaster.log.Error("event dropped: cannot create a reference to its object", "reason", reason, "err", err)
		return
	}
	e := &pendingEvent{
		regarding: ref, annotations: annotations, at: r.broadcaster.clock.Now(),
		from: r, eventType: eventtype, reason: reason, message: message,
	}
	e.size = e.estimateSize()
	r.broadcaster.add(e)
}

func (b *Broadcaster) add(e *pendingEvent) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed || b.bytes >= memory.Scale(maxPendingBytes) {
		return
	}
	b.pending, b.bytes = append(b.pending, e), b.bytes+e.size
	if !b.sending {
		b.sending = true
		b.wg.Go(b.send)
	}
}

func (b *Broadcaster) send() {
	for {
		b.mu.Lock()
		if len(b.pending) == 0 {
			b.pending, b.sending = nil, false
			b.mu.Unlock()
			return
		}
		e := b.pending[0]
		b.pending[0] = nil
		b.pending, b.bytes = b.pending[1:], b.bytes-e.size
		b.mu.Unlock()
		b.write(identity.With(b.ctx, e.from.user), e.event())
	}
}

// write creates the event or increments the count of an equal one. Events that the API server
// rejects are dropped.
func (b *Broadcaster) write(ctx context.Context, e *corev1.Event) {
	res, err := b.correlator.Load().EventCorrelate(e)
	if err != nil || res.Skip {
		return
	}
	e = res.Event
	events := b.client.CoreV1().Events(e.Namespace)
	var out *corev1.Event
	if e.Count > 1 {
		out, err = events.Patch(ctx, e.Name, types.StrategicMergePatchType, res.Patch, metav1.PatchOptions{})
	}
	if e.Count <= 1 || apierrors.IsNotFound(err) {
		b.burst.Add(1)
		e.ResourceVersion = ""
		out, err = events.Create(ctx, e, metav1.CreateOptions{})
	}
	switch {
	case err == nil:
		b.correlator.Load().UpdateState(out)
	case apierrors.IsAlreadyExists(err), apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause), apierrors.IsNotFound(err):
	default:
		b.log.Debug("event dropped", "reason", e.Reason, "object", e.InvolvedObject.Name, "err", err)
	}
}
