package cli

import (
	"testing"
	"time"
)

func TestFollowPeriod(t *testing.T) {
	for elapsed, want := range map[time.Duration]time.Duration{
		0:                200 * time.Millisecond,
		50 * time.Second: time.Second,
		time.Hour:        2 * time.Second,
	} {
		if got := followPeriod(elapsed); got != want {
			t.Errorf("after %s: got %s, want %s", elapsed, got, want)
		}
	}
}
