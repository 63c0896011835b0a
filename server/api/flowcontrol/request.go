package flowcontrol

import (
	"context"
	"errors"
	"hash/maphash"
	"time"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
)

// ErrRefused is returned for a request that should be retried later: its priority level has no free
// seat and no room in a queue, or it has waited too long.
var ErrRefused = errors.New("too many requests")

// Request is a request that a Controller has classified. It must not be copied while it waits, and
// is not safe for concurrent use.
type Request struct {
	controller *Controller
	schema     *schema
	flow       uint64
	seats      int

	level   *level
	queue   *queue
	arrived time.Time
	// answered is closed when a waiting request is started or rejected. granted is true if it was
	// started.
	answered chan struct{}
	granted  bool
	// begun is the time when the request took its seats, zero if it has none.
	begun time.Time
}

var seed = maphash.MakeSeed()

// flowOf returns the request's flow within a schema.
func flowOf(s *schema, u user.Info, info *request.RequestInfo) uint64 {
	if s.Spec.DistinguisherMethod == nil || s.config.Spec.Limited == nil {
		return 0
	}
	key := u.GetName()
	if s.Spec.DistinguisherMethod.Type == flowcontrolv1.FlowDistinguisherMethodByNamespaceType {
		key = info.Namespace
	}
	return maphash.String(seed, key) ^ maphash.String(seed, s.Name)
}

// UIDs returns the UIDs of the request's flow schema and priority level, for the response headers.
func (r *Request) UIDs() (flowSchema, priorityLevel types.UID) {
	return r.schema.UID, r.schema.config.UID
}

// Names returns the names of the request's flow schema and priority level.
func (r *Request) Names() (flowSchema, priorityLevel string) {
	return r.schema.Name, r.schema.config.Name
}

// Exempt reports whether the request's priority level is exempt, so that it never waits.
func (r *Request) Exempt() bool { return r.schema == nil || r.schema.config.Spec.Limited == nil }

// Enter waits until the request may run. It returns ErrRefused if the request is rejected, or the
// error of ctx. seats is the estimated cost of the request, at least 1. It is limited to the
// maximum that the priority level allows per request.
func (r *Request) Enter(ctx context.Context, seats int) error {
	now, err := r.enter(seats)
	if now || err != nil {
		return err
	}
	return r.wait(ctx)
}

// enter starts the request now or adds it to a queue.
func (r *Request) enter(seats int) (now bool, err error) {
	c, f := r.controller, r.schema.metrics
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.current(r.schema.level)
	r.level, r.seats, r.arrived = l, max(1, min(seats, l.maxSeats)), time.Now()
	if l.exempt {
		f.waited(true, 0)
		c.take(r)
		return true, nil
	}
	if l.dealer != nil {
		if r.queue = l.queueFor(r.flow); r.queue == nil {
			return false, f.refuse(queueFull)
		}
	}
	// Borrowed seats go to waiting requests first.
	if l.waiting == 0 && (l.inUse+r.seats <= l.lower || c.waiting == 0 && c.fits(l, r.seats)) {
		f.waited(true, 0)
		c.take(r)
		return true, nil
	}
	if l.dealer == nil {
		return false, f.refuse(concurrencyLimit)
	}
	r.answered = make(chan struct{})
	l.add(r.queue, r)
	c.waiting++
	f.enteredQueue(r)
	c.dispatch()
	return false, nil
}

// wait waits until the request is started or rejected.
func (r *Request) wait(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.controller.patience)
	defer cancel()
	select {
	case <-r.answered:
	case <-ctx.Done():
		c := r.controller
		c.mu.Lock()
		defer c.mu.Unlock()
		if r.queue != nil && r.level.remove(r.queue, r) {
			c.waiting--
			r.schema.metrics.leftQueue(r, false)
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return r.schema.metrics.refuse(timeOut)
			}
			_ = r.schema.metrics.refuse(cancelled)
			return ctx.Err()
		}
	}
	if !r.granted {
		return ErrRefused
	}
	return nil
}

// Leave releases the seats, at the end or while the request only waits for a slow client. It
// reports whether the request had any.
func (r *Request) Leave() bool {
	if r.begun.IsZero() {
		return false
	}
	c := r.controller
	c.mu.Lock()
	defer c.mu.Unlock()
	used := time.Since(r.begun)
	r.schema.metrics.ended(r, used)
	r.begun = time.Time{}
	c.change(r.level, func() { r.level.give(r.queue, r.seats, used) })
	c.dispatch()
	return true
}

// Resume takes the seats again after Leave. It does not wait, because the response has already
// started.
func (r *Request) Resume() {
	c := r.controller
	c.mu.Lock()
	defer c.mu.Unlock()
	c.take(r)
}
