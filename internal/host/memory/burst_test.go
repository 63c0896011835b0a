package memory

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Int32
		b := &Burst{Size: 800, Over: func() { ended.Add(1) }}
		for _, step := range []struct {
			name      string
			perSecond int
			ended     int32
		}{{"steady", 10, 0}, {"a burst", 100, 0}, {"still busy", 10, 0}, {"calm", 1, 1}, {"idle", 0, 1}, {"another", 100, 1}, {"idle again", 0, 2}} {
			for range 3 * CalmTime / time.Second {
				b.Add(step.perSecond)
				time.Sleep(time.Second)
			}
			if got := ended.Load(); got != step.ended {
				t.Errorf("%s: %d bursts have ended, want %d", step.name, got, step.ended)
			}
		}
	})
}
