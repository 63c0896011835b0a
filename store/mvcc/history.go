package mvcc

import (
	"context"
	"slices"
	"sort"
	"strings"
	"sync"

	"skiff/internal/host/memory"
	"skiff/store"
)

// Limits limits the history. Zero means the default.
type Limits struct {
	// Events is the maximum number of events.
	Events int
	// Bytes is the maximum total size of keys and values.
	Bytes int
}

// The defaults of Limits cover some minutes of a busy small cluster. A box with less than 2 GiB has less.
const (
	DefaultEvents = 50_000
	DefaultBytes  = 16 << 20
)

const (
	// A resource is quiet while its events take at most 1/quietShare of the limits. A burst of another
	// resource does not evict these, but moves them to a reserve of 1/reserveShare of the limits.
	quietShare   = 32
	reserveShare = 8
	// maxLogs is the number of resources above which the history forgets when idle ones last changed.
	maxLogs = 4096
)

// Values above largeValue take at most largeBytes together, which is four of the largest objects. They are
// definitions and Helm releases, which come in bursts and are hardly watched.
const largeValue, largeBytes = 64 << 10, 6 << 20

// calmLimits are what is kept when a burst is over: at least all that has happened since. A client that is further behind
// can list in peace.
var calmLimits = Limits{Events: 1024, Bytes: burstBytes / 8}

const burstBytes = 1 << 20

// eventOverhead is the approximate size of an Event without its key and values.
const eventOverhead = 160

func (l Limits) withDefaults() Limits {
	if l.Events <= 0 {
		l.Events = DefaultEvents
	}
	if l.Bytes <= 0 {
		l.Bytes = max(memory.Scale(DefaultBytes), 4<<20) // a few of the largest objects
	}
	return l
}

// exceededBy reports whether a log takes more than 1/share of the limits.
func (l Limits) exceededBy(e *eventLog, share int) bool {
	return len(e.events) > l.Events/share || e.bytes > l.Bytes/share || e.large > largeBytes
}

// eventLog holds the events of one resource, or of all, oldest first.
type eventLog struct {
	events []*store.Event
	bytes  int
	// large is the part of bytes that large values take.
	large int
	// lost is the revision of the newest event that is no longer kept.
	lost int64
	// wake is closed when an event is added; nil while nothing waits for it.
	wake chan struct{}
	// dirty is set if the current batch has added events.
	dirty bool
	// watchers counts the watchers of this log. While there are any, it must not be replaced.
	watchers int
	// invalidated is set when the state was replaced, which invalidates all watchers.
	invalidated bool
}

// after returns the events with a revision greater than rev.
func (e *eventLog) after(rev int64) []*store.Event {
	n := len(e.events)
	if n == 0 || e.events[n-1].Revision <= rev {
		return nil
	}
	i := sort.Search(n, func(i int) bool { return e.events[i].Revision > rev })
	return e.events[i:]
}

func (e *eventLog) push(event *store.Event) {
	e.events = append(e.events, event)
	e.bytes, e.large = e.bytes+size(event), e.large+largeSize(event)
}

// pop removes and returns the oldest event.
func (e *eventLog) pop() *store.Event {
	event := e.events[0]
	e.lost, e.bytes, e.large = event.Revision, e.bytes-size(event), e.large-largeSize(event)
	e.events[0] = nil
	e.events = e.events[1:]
	if len(e.events) == 0 {
		e.events = nil
	}
	return event
}

// drop removes the events up to and including rev.
func (e *eventLog) drop(rev int64) {
	for len(e.events) > 0 && e.events[0].Revision <= rev {
		e.pop()
	}
}

// history holds recent events, indexed by resource (the first path segment of the key), so that a
// watcher only scans events of its own resource.
type history struct {
	limits Limits

	mu        sync.RWMutex
	all       *eventLog
	resources map[string]*eventLog
	// reserve has the events that are older than those of all, and that quiet resources still keep.
	reserve eventLog
	// base is the revision up to which history was compacted. Older states cannot be read.
	base int64
	// floor is the revision up to which it is unknown which resources have changed. A watch can start at
	// any later one, even a compacted one, unless its resource has lost an event since then.
	floor int64
	// revision is the revision of the last change that is visible to readers.
	revision int64
	// resets counts how often the state was replaced. Revisions may repeat after that.
	resets int
	dirty  []*eventLog
	closed bool
	burst  memory.Burst
}

func newHistory(revision int64, limits Limits) *history {
	h := &history{
		limits:    limits.withDefaults(),
		all:       &eventLog{lost: revision},
		resources: map[string]*eventLog{},
		base:      revision,
		floor:     revision,
		revision:  revision,
	}
	h.burst.Size, h.burst.Over = burstBytes, h.shrink
	return h
}

// resourceOf returns the first path segment of key, and whether a slash ends it.
func resourceOf(key string) (string, bool) {
	before, _, ok := strings.Cut(key, "/")
	if !ok {
		return key, false
	}
	return before, true
}

func size(e *store.Event) int {
	return len(e.Key) + len(e.Value) + eventOverhead
}

func largeSize(e *store.Event) int {
	if len(e.Value) > largeValue {
		return len(e.Value)
	}
	return 0
}

// add appends the events of one transaction. Watchers are notified by wake at the end of the batch.
func (h *history) add(events []*store.Event, revision int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range events {
		l := h.logOf(e.Key)
		l.push(e)
		h.all.push(e)
		h.burst.Add(size(e))
		h.markDirty(l)
	}
	h.revision = revision
	h.markDirty(h.all)
	h.trim(h.limits)
}

// shrink frees the memory of a burst.
func (h *history) shrink() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.trim(calmLimits)
	h.all.events, h.reserve.events = slices.Clone(h.all.events), slices.Clone(h.reserve.events)
}

func (h *history) markDirty(l *eventLog) {
	if !l.dirty {
		l.dirty = true
		h.dirty = append(h.dirty, l)
	}
}

// trim drops the oldest events that exceed limits, or moves them to the reserve.
func (h *history) trim(limits Limits) {
	for len(h.all.events) > 1 && limits.exceededBy(h.all, 1) {
		e := h.all.pop()
		if l := h.logOf(e.Key); limits.exceededBy(l, quietShare) {
			l.drop(e.Revision)
		} else {
			h.reserve.push(e)
		}
	}
	for limits.exceededBy(&h.reserve, reserveShare) {
		oldest := h.reserve.pop()
		h.logOf(oldest.Key).drop(oldest.Revision)
	}
}

// wake notifies the waiters of all logs that have grown since the last call.
func (h *history) wake() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, l := range h.dirty {
		l.signal()
		l.dirty = false
		h.dirty[i] = nil
	}
	h.dirty = h.dirty[:0]
}

func (e *eventLog) signal() {
	if e.wake != nil {
		close(e.wake)
		e.wake = nil
	}
}

// compact drops everything up to and including revision.
func (h *history) compact(revision int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	revision = min(revision, h.revision)
	if revision <= h.base {
		return
	}
	h.base = revision
	h.all.drop(revision)
	h.reserve.drop(revision)
	for name, l := range h.resources {
		l.drop(revision)
		// A log without events and watchers is recreated when needed. Removing it keeps the logs of
		// deleted custom resources from accumulating.
		if idle := len(l.events) == 0 && l.watchers == 0 && !l.dirty; idle && (l.lost <= h.floor || len(h.resources) > maxLogs) {
			h.floor = max(h.floor, l.lost)
			delete(h.resources, name)
		}
	}
}

// reset starts over at revision, and invalidates all watchers.
func (h *history) reset(revision int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.resources {
		l.invalidated = true
		l.signal()
	}
	h.all.invalidated = true
	h.all.signal()
	h.all = &eventLog{lost: revision}
	h.resources = map[string]*eventLog{}
	h.reserve, h.dirty = eventLog{}, nil
	h.base, h.floor, h.revision = revision, revision, revision
	h.resets++
}

func (h *history) resetCount() int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.resets
}

// advance moves the revision without an event, and drops the earlier history.
func (h *history) advance(revision int64) {
	h.mu.Lock()
	h.floor, h.revision = revision, revision
	h.markDirty(h.all)
	h.mu.Unlock()
	h.compact(revision)
}

func (h *history) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	for _, l := range h.resources {
		l.signal()
	}
	h.all.signal()
}

// log returns the log that has all events of prefix, and creates it if necessary.
func (h *history) log(prefix string) *eventLog {
	if _, whole := resourceOf(prefix); !whole {
		return h.all
	}
	return h.logOf(prefix)
}

// existingLog is like log for readers: it returns an empty log instead of creating one.
func (h *history) existingLog(prefix string) *eventLog {
	name, whole := resourceOf(prefix)
	if !whole {
		return h.all
	}
	if l := h.resources[name]; l != nil {
		return l
	}
	return &eventLog{}
}

// logOf returns the log of a key's resource, and creates it if necessary.
func (h *history) logOf(key string) *eventLog {
	name, _ := resourceOf(key)
	l := h.resources[name]
	if l == nil {
		l = &eventLog{lost: h.floor}
		h.resources[name] = l
	}
	return l
}

// undo returns, for each key with the prefix that was changed after rev, the first such change,
// whose Prev is the value at rev. The result is sorted by key.
func (h *history) undo(prefix string, rev int64) ([]*store.Event, error) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if rev > h.revision {
		return nil, store.ErrFutureRevision
	}
	l := h.existingLog(prefix)
	if rev < h.base || rev < l.lost {
		return nil, store.ErrCompacted
	}
	var out []*store.Event
	seen := map[string]bool{}
	for _, e := range l.after(rev) {
		if strings.HasPrefix(e.Key, prefix) && !seen[e.Key] {
			seen[e.Key] = true
			out = append(out, e)
		}
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Key < out[j].Key })
	return out, nil
}

// between returns the changes of keys with the prefix in (after, until]. It returns false if some are
// no longer kept, or if resetCount is no longer resets.
func (h *history) between(prefix string, after, until int64, resets int) (events []*store.Event, ok bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	l := h.existingLog(prefix)
	if resets != h.resets || after < h.floor || after < l.lost {
		return nil, false
	}
	for _, e := range l.after(after) {
		if e.Revision <= until && strings.HasPrefix(e.Key, prefix) {
			events = append(events, e)
		}
	}
	return events, true
}

// wait blocks until the revision is reached.
func (h *history) wait(ctx context.Context, revision int64) error {
	for {
		h.mu.Lock()
		if h.revision >= revision {
			h.mu.Unlock()
			return nil
		}
		if h.closed {
			h.mu.Unlock()
			return store.ErrClosed
		}
		wake := h.all.waiter()
		h.mu.Unlock()
		select {
		case <-wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (e *eventLog) waiter() chan struct{} {
	if e.wake == nil {
		e.wake = make(chan struct{})
	}
	return e.wake
}
