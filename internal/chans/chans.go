// Package chans has the select statements that most loops need.
package chans

import (
	"context"
	"time"
)

// Notify sends to c unless that would block. With a capacity of 1, notifications that the receiver has not seen yet
// become one.
func Notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// IsClosed reports whether c is closed. Nothing may be sent to c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// UntilTick returns the time until the clock next shows a multiple of period. Periodic checks that wait for this share one
// wake-up of the process, which costs more than most of them. It is not for what many boxes send to one server.
func UntilTick(period time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(period).Add(period).Sub(now)
}
