// Package wallclock wakes loops that wait for a time of the wall clock after the clock has jumped:
// because somebody or NTP has set it, or because the machine was suspended. Go's timers do not notice
// either, so a loop that waits for next Monday would be late by the days that a machine slept.
//
// Loops wait with a Timer, and look at the clock again when it fires. The kernel reports the jumps to
// Watch, which servers and agents run.
package wallclock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// jumps has the functions to call. The clock belongs to the machine, so they are shared by everything in
// the process.
var jumps struct {
	mu    sync.Mutex
	calls map[*func()]struct{}
}

// OnJump calls f after each jump of the wall clock until stop is called. f must not block.
func OnJump(f func()) (stop func()) {
	jumps.mu.Lock()
	defer jumps.mu.Unlock()
	if jumps.calls == nil {
		jumps.calls = map[*func()]struct{}{}
	}
	jumps.calls[&f] = struct{}{}
	return func() {
		jumps.mu.Lock()
		defer jumps.mu.Unlock()
		delete(jumps.calls, &f)
	}
}

// Jumped calls the functions of OnJump.
func Jumped() {
	jumps.mu.Lock()
	var calls []func()
	for f := range jumps.calls {
		calls = append(calls, *f)
	}
	jumps.mu.Unlock()
	for _, f := range calls {
		f()
	}
}

// Timer fires once a duration has passed, or as soon as the wall clock jumps.
type Timer struct {
	C     <-chan time.Time
	timer *time.Timer
	stop  func()
}

// NewTimer returns a timer. The caller must call Stop.
func NewTimer(d time.Duration) *Timer {
	timer := time.NewTimer(d)
	return &Timer{C: timer.C, timer: timer, stop: OnJump(func() { timer.Reset(0) })}
}

// Stop stops the timer.
func (t *Timer) Stop() {
	t.stop()
	t.timer.Stop()
}

// Start runs Watch until stop is called.
func Start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := Watch(ctx); err != nil {
			slog.Warn("scheduled work may be late after the clock was set, or after a suspend", "err", err)
		}
	})
	return func() { cancel(); wg.Wait() }
}

// Watch reports jumps of the wall clock to the functions of OnJump until ctx ends.
func Watch(ctx context.Context) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_REALTIME, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("watch the clock: %w", err)
	}
	file := os.NewFile(uintptr(fd), "timerfd")
	defer file.Close()
	// Closing the file here would free fd while the loop may still use it.
	defer context.AfterFunc(ctx, func() { _ = file.SetReadDeadline(time.Now()) })()
	var count [8]byte
	for {
		// The timer never expires: reading it only ends with an error, when the clock is set or the
		// machine resumes.
		never := unix.ItimerSpec{Value: unix.NsecToTimespec(1<<63 - 1)}
		err := unix.TimerfdSettime(fd, unix.TFD_TIMER_ABSTIME|unix.TFD_TIMER_CANCEL_ON_SET, &never, nil)
		if errors.Is(err, unix.ECANCELED) {
			Jumped() // since the last read; the kernel reports it only once, and has set the timer
		} else if err != nil {
			return fmt.Errorf("watch the clock: %w", err)
		}
		_, err = file.Read(count[:])
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, unix.ECANCELED):
			Jumped()
		case err != nil:
			return fmt.Errorf("watch the clock: %w", err)
		}
	}
}
