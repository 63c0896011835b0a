package ingress

import "time"

const (
	// throttleRate is in bytes per second.
	throttleRate = 256 << 10
	// throttleBurst is how far writes may be ahead of the rate.
	throttleBurst = time.Second
	// maxThrottleDelay limits how long one tenant's large configuration can delay the changes of the others.
	maxThrottleDelay = time.Second
)

// throttle combines changes that come in quick succession. Each one rewrites all routes of its namespace, and
// every version stays in the store's history for minutes, so n new Ingresses would cost memory and disk writes
// in proportion to n². The zero value is ready to use.
type throttle struct {
	// due is when the writes so far would be done at the rate.
	due time.Time
}

// wrote records a write.
func (t *throttle) wrote(now time.Time, bytes int) {
	ahead := max(t.due.Sub(now), 0) + time.Duration(bytes)*time.Second/throttleRate
	t.due = now.Add(min(ahead, throttleBurst+maxThrottleDelay))
}

// delay returns how long the next write has to wait.
func (t *throttle) delay(now time.Time) time.Duration {
	if !t.due.After(now) {
		return 0
	}
	return max(t.due.Sub(now)-throttleBurst, 0)
}
