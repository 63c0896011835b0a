package notify

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"skiff/internal/protocol/health"
)

const (
	// maxEnded limits the problems that are over, and still wait to be told.
	maxEnded = 100
	// burst messages can follow each other, then one each minute.
	burst = 10
	// resendPeriod is for Alertmanager, which forgets its alerts when it restarts.
	resendPeriod = 5 * time.Minute
)

// entry is what a target is to know about a problem.
type entry struct {
	Notice
	// Told is true once it knows that the problem has begun.
	Told bool `json:"told,omitempty"`
}

// outbox is the difference between what a target has been told and what is the case. However long the uplink is down, the
// next message sums that up.
type outbox struct {
	target *Target
	pace   *rate.Limiter

	mu      sync.Mutex
	entries map[string]entry
	sending bool
	// attempted is when the last attempt began, and err its result.
	attempted time.Time
	err       error
}

func newOutbox(t *Target, entries map[string]entry) *outbox {
	return &outbox{target: t, entries: entries, pace: rate.NewLimiter(rate.Every(time.Minute), burst)}
}

// update takes the problems that last. Those that are silenced are not told until that ends.
func (o *outbox) update(lasting map[string]health.Problem, silenced func(*health.Problem) bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, p := range lasting {
		if told := o.entries[id].Told; told || !silenced(&p) && (p.Name != failing || p.Instance != o.target.id) {
			o.entries[id] = entry{Notice{Problem: p}, told}
		} else {
			delete(o.entries, id)
		}
	}
	for id, e := range o.entries {
		switch _, lasts := lasting[id]; {
		case lasts || !e.Ended.IsZero():
		case !e.Told && len(o.entries) > len(lasting)+maxEnded:
			delete(o.entries, id) // the history has it
		default:
			e.Ended = time.Now().UTC().Truncate(time.Second)
			o.entries[id] = e
		}
	}
}

// next returns what is to be sent now. Unless that is nothing, done must be called.
func (o *outbox) next() (due []Notice) {
	o.mu.Lock()
	defer o.mu.Unlock()
	again := o.target.service == "alertmanager" && time.Since(o.attempted) > resendPeriod
	for _, e := range o.entries {
		if !e.Told || !e.Ended.IsZero() || again {
			due = append(due, e.Notice)
		}
	}
	if len(due) == 0 || o.sending || !o.pace.Allow() {
		return nil
	}
	o.sending, o.attempted = true, time.Now()
	return due
}

func (o *outbox) done(sent []Notice, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.sending, o.err = false, err; err != nil {
		return
	}
	for _, n := range sent {
		if e, ok := o.entries[n.ID()]; !n.Ended.IsZero() {
			delete(o.entries, n.ID()) // if it is back already, the next update adds it
		} else if e.Told = true; ok {
			o.entries[n.ID()] = e
		}
	}
}

func (o *outbox) state() (map[string]entry, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.entries), cmp.Or(o.target.invalid, o.err)
}
