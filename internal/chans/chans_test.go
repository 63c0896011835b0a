package chans

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestUntilTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // its clock starts at midnight
		for _, step := range []struct{ passed, want time.Duration }{{0, 10}, {3, 7}, {7, 10}, {29, 1}} {
			time.Sleep(step.passed * time.Second)
			if got := UntilTick(10 * time.Second); got != step.want*time.Second {
				t.Errorf("at %v: got %v, want %d s", time.Now(), got, step.want)
			}
		}
	})
}
