// Package backoff implements exponential back-off per key. The delay doubles from an initial value
// up to a maximum. It is reset after twice the maximum without a failure.
package backoff

import (
	"maps"
	"strings"
	"sync"
	"time"
)

// Backoff stores a delay per key. It is safe for concurrent use.
type Backoff struct {
	initial, maximum time.Duration

	mu      sync.Mutex
	entries map[string]entry
}

type entry struct {
	delay time.Duration
	last  time.Time
}

// New returns a Backoff with the given initial and maximum delay.
func New(initial, maximum time.Duration) *Backoff {
	return &Backoff{initial: initial, maximum: maximum, entries: map[string]entry{}}
}

// Remaining returns the time until the key may be tried again, 0 if it may be tried now. since is
// the time of the last failure. If it is zero, the time of the last call of Next is used.
func (b *Backoff) Remaining(key string, since, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	e, ok := b.entries[key]
	if !ok || b.expired(e, since, now) {
		return 0
	}
	if since.IsZero() {
		since = e.last
	}
	return max(0, e.delay-now.Sub(since))
}

// Delay returns the key's current delay.
func (b *Backoff) Delay(key string) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.entries[key].delay
}

// Next records a failure or an attempt at since, and increases the delay. A zero since means now.
func (b *Backoff) Next(key string, since, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e, ok := b.entries[key]
	if !ok || b.expired(e, since, now) {
		e = entry{delay: b.initial}
	} else {
		e.delay = min(2*e.delay, b.maximum)
	}
	e.last = now
	b.entries[key] = e
}

// expired reports whether the last failure is so long ago that the delay is reset.
func (b *Backoff) expired(e entry, since, now time.Time) bool {
	if since.IsZero() {
		since = now
	}
	return since.Sub(e.last) > 2*b.maximum
}

// Forget removes a key.
func (b *Backoff) Forget(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.entries, key)
}

// ForgetPrefix removes all keys that start with prefix.
func (b *Backoff) ForgetPrefix(prefix string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.entries, func(key string, _ entry) bool { return strings.HasPrefix(key, prefix) })
}
