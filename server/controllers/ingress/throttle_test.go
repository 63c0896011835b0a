package ingress

import (
	"testing"
	"time"
)

func TestThrottle(t *testing.T) {
	for _, test := range []struct {
		name         string
		writes, size int
		after, want  time.Duration
	}{
		{name: "nothing written"},
		{name: "small changes", writes: 100, size: 2 << 10},
		{name: "beyond the burst", writes: 6, size: 64 << 10, want: 500 * time.Millisecond},
		{name: "later", writes: 6, size: 64 << 10, after: 300 * time.Millisecond, want: 200 * time.Millisecond},
		{name: "much later", writes: 6, size: 64 << 10, after: time.Hour},
		{name: "a flood", writes: 1000, size: 1 << 20, want: maxThrottleDelay},
	} {
		var th throttle
		now := time.Unix(1e9, 0)
		for range test.writes {
			th.wrote(now, test.size)
		}
		if got := th.delay(now.Add(test.after)); got != test.want {
			t.Errorf("%s: the delay is %s, want %s", test.name, got, test.want)
		}
	}
}
