package containerd

import (
	"context"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/pkg/gc"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/log"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
)

const (
	// A collection keeps others from writing. As in containerd, the pause after it is this many times as long, but
	// evictions must not wait long for disk space.
	gcPauseFactor = 49
	gcMaxPause    = 10 * time.Second
	// gcDelay lets the deletions of a pod share a collection.
	gcDelay = 250 * time.Millisecond
	// gcMutations is the number of changes after which a collection is due without a deletion, since leases expire.
	gcMutations = 100
)

// collector is the part of metadata.DB that gcScheduler needs.
type collector interface {
	GarbageCollect(context.Context) (gc.Stats, error)
}

// gcScheduler runs containerd's garbage collector after changes. containerd's own scheduler looks for them four
// times a second, which would be a third of all that wakes an idle node.
type gcScheduler struct {
	ctx context.Context
	db  collector

	// running is held during a collection.
	running sync.Mutex

	mu        sync.Mutex
	mutations int
	notBefore time.Time
	scheduled bool
}

func registerGCScheduler() {
	registry.Register(&plugin.Registration{
		Type: plugins.GCPlugin, ID: "scheduler", Requires: []plugin.Type{plugins.MetadataPlugin},
		InitFn: func(ic *plugin.InitContext) (any, error) {
			found, err := ic.GetSingle(plugins.MetadataPlugin)
			if err != nil {
				return nil, err
			}
			db := found.(*metadata.DB)
			s := &gcScheduler{ctx: ic.Context, db: db}
			db.RegisterMutationCallback(s.changed)
			s.changed(true) // for what the last process has left
			return s, nil
		},
	})
}

// changed is called after each transaction. deleted is true if something may have become garbage since the last collection.
func (s *gcScheduler) changed(deleted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mutations++; s.scheduled || !deleted && s.mutations < gcMutations {
		return
	}
	s.scheduled = true
	time.AfterFunc(max(time.Until(s.notBefore), gcDelay), func() {
		s.mu.Lock()
		s.scheduled, s.mutations = false, 0
		s.mu.Unlock()
		if _, err := s.ScheduleAndWait(s.ctx); err != nil {
			log.G(s.ctx).WithError(err).Error("garbage collection failed")
		}
	})
}

// ScheduleAndWait collects garbage now. containerd's services call it for a synchronous deletion.
func (s *gcScheduler) ScheduleAndWait(context.Context) (gc.Stats, error) {
	s.running.Lock()
	defer s.running.Unlock()
	stats, err := s.db.GarbageCollect(s.ctx)
	pause := gcMaxPause
	if err == nil {
		pause = min(pause, gcPauseFactor*stats.Elapsed())
	}
	s.mu.Lock()
	s.notBefore = time.Now().Add(pause)
	s.mu.Unlock()
	if err != nil {
		s.changed(true)
	}
	return stats, err
}
