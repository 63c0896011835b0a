package pod

import (
	"context"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestStartOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, now := &startQueue{hasRoom: func(int) bool { return false }}, time.Now()
		first, _ := q.wait(t.Context(), place{})
		deleted, cancel := context.WithCancel(t.Context())
		go q.wait(deleted, place{priority: 100})
		var order []string
		for name, at := range map[string]place{
			"new": {0, "a", now}, "old": {0, "a", now.Add(-time.Hour)}, "important": {1, "a", now}, "unimportant": {-1, "c", time.Time{}}, "tenant": {0, "b", now.Add(time.Hour)},
		} {
			go func() {
				done, _ := q.wait(t.Context(), at)
				order = append(order, name)
				done()
			}()
		}
		cancel()
		synctest.Wait()
		first()
		synctest.Wait()
		if want := []string{"important", "tenant", "old", "new", "unimportant"}; !slices.Equal(order, want) {
			t.Errorf("got %q, want %q", order, want)
		}
	})
}

func TestStartsThatHang(t *testing.T) {
	for _, tt := range []struct {
		room    bool
		atOnce  int
		delayed time.Duration
	}{{true, startsPerCPU * runtime.NumCPU(), busyTime}, {false, 1, longestTurn}} {
		synctest.Test(t, func(t *testing.T) {
			q, begin := &startQueue{hasRoom: func(int) bool { return tt.room }}, time.Now()
			for range 2 * tt.atOnce {
				q.wait(t.Context(), place{})
			}
			if got := time.Since(begin); got != tt.delayed {
				t.Errorf("%+v: the second round began after %s", tt, got)
			}
		})
	}
}
