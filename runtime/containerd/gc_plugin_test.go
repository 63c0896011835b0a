package containerd

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/pkg/gc"
)

type countingCollector struct{ runs, failures atomic.Int32 }

func (c *countingCollector) GarbageCollect(context.Context) (gc.Stats, error) {
	if c.runs.Add(1); c.failures.Add(-1) >= 0 {
		return nil, errors.New("the disk is full")
	}
	return metadata.GCStats{MetaD: time.Millisecond}, nil
}

func TestGCScheduler(t *testing.T) {
	for name, tc := range map[string]struct {
		changes        int
		deleted        bool
		failures, want int32
	}{
		"a few changes":  {changes: gcMutations - 1},
		"many changes":   {changes: gcMutations, want: 1},
		"deletions":      {changes: 3, deleted: true, want: 1},
		"after failures": {changes: 1, deleted: true, failures: 2, want: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			var c countingCollector
			c.failures.Store(tc.failures)
			s := &gcScheduler{ctx: t.Context(), db: &c}
			for range tc.changes {
				s.changed(tc.deleted)
			}
			if time.Sleep(time.Hour); c.runs.Load() != tc.want {
				t.Errorf("%s: %d collections, want %d", name, c.runs.Load(), tc.want)
			}
		})
	}
}
