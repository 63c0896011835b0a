package seconds

import (
	"math"
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	const century = 876_000 * time.Hour
	for n, want := range map[int64]time.Duration{0: 0, 90: 90 * time.Second, -1: -time.Second, 1 << 54: century, math.MaxInt64: century, math.MinInt64: -century} {
		if got := Duration(n); got != want {
			t.Errorf("Duration(%d) = %s, want %s", n, got, want)
		}
	}
}
