package wallclock

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		timer := NewTimer(time.Hour)
		<-timer.C
		timer.Stop()
		if waited := time.Since(begin); waited != time.Hour {
			t.Errorf("fired after %s, want 1 h", waited)
		}
		timer = NewTimer(time.Hour)
		Jumped()
		<-timer.C
		timer.Stop()
		if waited := time.Since(begin); waited != time.Hour {
			t.Errorf("a jump of the clock did not wake it: %s", waited)
		}
		Jumped()
		synctest.Wait()
		select {
		case <-timer.C:
			t.Error("a stopped timer fired")
		default:
		}
	})
}

// TestWatch sets the clock to its own time, which the kernel reports like any other change.
func TestWatch(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	woken := make(chan struct{}, 1)
	defer OnJump(func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	})()
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := Watch(ctx); err != nil {
			t.Errorf("Watch: %v", err)
		}
	})
	defer func() { cancel(); wg.Wait() }()
	for {
		var now unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_REALTIME, &now); err != nil {
			t.Fatal(err)
		}
		if err := unix.ClockSettime(unix.CLOCK_REALTIME, &now); err != nil {
			t.Skipf("cannot set the clock: %v", err)
		}
		select {
		case <-woken:
			return
		case <-time.After(10 * time.Millisecond): // Watch has not started yet
		}
	}
}
