package reconcile

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/host/wallclock"
)

// recorder records the keys that a queue processes, with the time of each.
type recorder struct {
	mu   sync.Mutex
	keys []string
	at   []time.Time
	hold chan struct{}
}

func (r *recorder) process(key string) {
	r.mu.Lock()
	r.keys = append(r.keys, key)
	r.at = append(r.at, time.Now())
	r.mu.Unlock()
	if r.hold != nil {
		<-r.hold
	}
}

func (r *recorder) got() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.keys)
}

func (r *recorder) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys, r.at = nil, nil
}

func TestQueueWaitsForBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{}
		q := newQueue(2, r.process)
		defer q.shutDown()
		q.add("a")
		synctest.Wait()
		if got := r.got(); len(got) != 0 {
			t.Fatalf("processed %v before start", got)
		}
		q.start()
		synctest.Wait()
		if got := r.got(); !slices.Equal(got, []string{"a"}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestQueueBeginsWithAllWorkersThatItNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{hold: make(chan struct{})}
		q := newQueue(3, r.process)
		for _, k := range []string{"a", "b", "c", "d"} {
			q.add(k)
		}
		q.start()
		synctest.Wait()
		if got := r.got(); len(got) != 3 {
			t.Errorf("%d keys run at a time, want 3", len(got))
		}
		close(r.hold)
		q.shutDown()
	})
}

func TestQueueRunsAKeyOnceAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{hold: make(chan struct{})}
		q := newQueue(4, r.process)
		q.start()
		for range 3 {
			q.add("a") // the first is processed immediately, the others are merged
			synctest.Wait()
		}
		if got := r.got(); len(got) != 1 {
			t.Fatalf("a key is processed %d times concurrently", len(got))
		}
		r.hold <- struct{}{}
		synctest.Wait()
		if got := r.got(); len(got) != 2 {
			t.Fatalf("a key that was added during processing was processed %d times, want 2", len(got))
		}
		close(r.hold)
		q.shutDown()
	})
}

func TestQueueBoundsWorkersAndEndsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{hold: make(chan struct{})}
		q := newQueue(2, r.process)
		q.start()
		for _, k := range []string{"a", "b", "c", "d"} {
			q.add(k)
		}
		synctest.Wait()
		if got := r.got(); len(got) != 2 {
			t.Errorf("%d keys run at a time, want 2", len(got))
		}
		close(r.hold)
		synctest.Wait()
		if got := r.got(); len(got) != 4 {
			t.Errorf("ran %v", got)
		}
		q.mu.Lock()
		workers := q.workers
		q.mu.Unlock()
		if workers != 0 {
			t.Errorf("%d workers are left", workers)
		}
		q.shutDown()
	})
}

func TestNamespaceDoesNotUseAllWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{hold: make(chan struct{})}
		q := newQueue(3, r.process)
		defer q.shutDown()
		q.start()
		for _, k := range []string{"a/1", "a/2", "a/3", "a/4", "b/1", "node"} {
			q.add(k)
		}
		for _, want := range [][]string{
			{"a/1", "a/2", "b/1"},
			{"a/3", "a/4", "node"},
		} {
			synctest.Wait()
			got := r.got()
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
			r.forget()
			for range got {
				r.hold <- struct{}{}
			}
		}
		synctest.Wait()
		if len(q.busy) != 0 || len(q.parked) != 0 || q.workers != 0 {
			t.Errorf("left: %v, %v, %d workers", q.busy, q.parked, q.workers)
		}
	})
}

// TestParkedKeysWait checks that the backlog of one namespace is processed after the keys of others that
// are waiting already.
func TestParkedKeysWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{hold: make(chan struct{})}
		q := newQueue(3, r.process)
		defer q.shutDown()
		q.start()
		for _, k := range []string{"a/1", "a/2", "a/3", "a/4", "b/1"} {
			q.add(k)
		}
		synctest.Wait()
		for _, k := range []string{"c/1", "d/1"} {
			q.add(k)
		}
		r.forget()
		for range 3 {
			r.hold <- struct{}{}
		}
		synctest.Wait()
		got := r.got()
		slices.Sort(got)
		if want := []string{"a/3", "c/1", "d/1"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		close(r.hold)
	})
}

func TestQueueDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{}
		q := newQueue(1, r.process)
		defer q.shutDown()
		q.start()
		begin := time.Now()
		q.addAfter("late", time.Hour)
		q.addAfter("early", time.Minute)
		q.addAfter("late", 2*time.Hour) // the earlier time is kept
		synctest.Sleep(3 * time.Hour)
		if got := r.got(); !slices.Equal(got, []string{"early", "late"}) {
			t.Fatalf("got %v", got)
		}
		for i, want := range []time.Duration{time.Minute, time.Hour} {
			if d := r.at[i].Sub(begin); d != want {
				t.Errorf("%s after %v, want %v", r.keys[i], d, want)
			}
		}
	})
}

func TestReconcileReplacesItsDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{}
		q := newQueue(1, r.process)
		defer q.shutDown()
		q.start()
		q.addAfter("a", time.Hour)
		q.add("a")
		synctest.Sleep(2 * time.Hour)
		if got := r.got(); len(got) != 1 {
			t.Errorf("a was processed %d times, want 1", len(got))
		}
	})
}

func TestRetryBacksOff(t *testing.T) {
	q := newQueue(1, func(string) {})
	var last time.Duration
	for range 40 {
		d := q.retry("a")
		if d < last || d > maxRetryDelay {
			t.Fatalf("%v after %v", d, last)
		}
		last = d
	}
	if last != maxRetryDelay {
		t.Errorf("the last backoff is %v", last)
	}
	q.forget("a")
	if d := q.retry("a"); d != baseRetryDelay {
		t.Errorf("the first backoff after a success is %v", d)
	}
	q.shutDown()
}

func TestNamespaceOf(t *testing.T) {
	for key, want := range map[string]string{"shop/web": "shop", "pod!shop/web": "shop", "!shop/web": "shop", "node": "", "pod!node": ""} {
		if got := namespaceOf(key); got != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}

// TestClockJump checks that keys that wait for a time of the wall clock are processed after it was set.
func TestClockJump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{}
		q := newQueue(2, r.process)
		q.start()
		q.addAfter("weekly", 7*24*time.Hour)
		synctest.Wait()
		if got := r.got(); len(got) != 0 {
			t.Fatalf("processed %v at once", got)
		}
		wallclock.Jumped()
		synctest.Wait()
		if got := r.got(); !slices.Equal(got, []string{"weekly"}) {
			t.Errorf("after the clock was set: got %v", got)
		}
		q.addAfter("next", time.Hour)
		synctest.Sleep(time.Hour)
		if got := r.got(); !slices.Equal(got, []string{"weekly", "next"}) {
			t.Errorf("an hour later: got %v", got)
		}
		q.shutDown()
	})
}
