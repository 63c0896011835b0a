package mistakes

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	model "skiff/test/mistakes"
)

// trial is one run of a sequence. For its hosts, it is the test, so that a failure does not end the
// real one, which goes on to shrink the sequence. One goroutine at a time uses it.
type trial struct {
	testing.TB
	// broken is the first rule that was broken, "" if none was. Two runs with the same one have found the same fault.
	broken, failure string
	// doing is the verb of the current step, and begun the number of steps so far.
	doing string
	begun int
	// times says how long each step took.
	times    string
	log      strings.Builder
	cleanups []func()
}

// run runs a sequence on new hosts, and removes them.
func run(t *testing.T, steps model.Sequence) *trial {
	r := &trial{TB: t}
	r.guard(func() {
		c := newCluster(r)
		r.timed("setup", "setup", c.create)
		for _, s := range steps {
			r.begun++
			c.take(s)
		}
		for _, s := range c.world.Repairs() {
			c.take(s)
		}
		r.timed("check", "check", c.checkFiles)
	})
	r.timed("cleanup", "cleanup", func() {
		for _, f := range slices.Backward(r.cleanups) {
			r.guard(f)
		}
	})
	return r
}

// guard runs f, which FailNow may end.
func (r *trial) guard(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	<-done
}

func (r *trial) timed(verb, step string, f func()) {
	r.doing = verb
	begin := time.Now()
	defer func() {
		r.times += fmt.Sprintf("%s %5.1f s  %s\n", begin.Format(time.TimeOnly), time.Since(begin).Seconds(), step)
	}()
	f()
}

// breaks records that a rule does not hold.
func (r *trial) breaks(rule, detail string) {
	if r.broken == "" {
		r.broken, r.failure = rule, fmt.Sprintf("expected that %s, but at %s: %s", rule, r.doing, detail)
		return
	}
	r.Log(detail)
}

func (r *trial) Error(args ...any)                 { r.breaks(r.doing+" succeeds", fmt.Sprint(args...)) }
func (r *trial) Errorf(format string, args ...any) { r.Error(fmt.Sprintf(format, args...)) }
func (r *trial) Fatal(args ...any)                 { r.Error(args...); r.FailNow() }
func (r *trial) Fatalf(format string, args ...any) { r.Fatal(fmt.Sprintf(format, args...)) }
func (r *trial) FailNow()                          { runtime.Goexit() }
func (r *trial) Failed() bool                      { return r.broken != "" }
func (r *trial) Log(args ...any)                   { fmt.Fprintln(&r.log, args...) }
func (r *trial) Logf(format string, args ...any)   { r.Log(fmt.Sprintf(format, args...)) }
func (r *trial) Cleanup(f func())                  { r.cleanups = append(r.cleanups, f) }

const (
	// patience has room for a loaded machine.
	patience = 90 * time.Second
	// The pause between checks grows, because many of them start a process.
	minPause, maxPause = 50 * time.Millisecond, 500 * time.Millisecond
)

// eventually ends the trial if check does not succeed in time.
func (r *trial) eventually(rule string, check func() error) {
	deadline := time.Now().Add(patience)
	for pause := minPause; ; pause = min(pause+minPause, maxPause) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			r.refute(rule, "after %s: %v", patience, err)
		}
		time.Sleep(pause)
	}
}

// refute ends the trial because a rule does not hold.
func (r *trial) refute(rule, format string, args ...any) {
	r.breaks(rule, fmt.Sprintf(format, args...))
	r.FailNow()
}

func (r *trial) must(err error) {
	if err != nil {
		r.Fatal(err)
	}
}
