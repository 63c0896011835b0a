package server

import (
	"context"
	"sync"

	"skiff/internal/kube/informers"
)

// sharedInformers are the informers of the whole process. They start when the first component needs
// them, and run until the server stops.
type sharedInformers struct {
	informers.Factory
	// synced is closed when all informers have synced.
	synced chan struct{}
	// onSync is called after synced is closed.
	onSync func()
	once   sync.Once
}

// start starts all informers that are not running yet. They run until ctx ends.
func (s *sharedInformers) start(ctx context.Context) {
	s.Start(ctx)
	s.once.Do(func() {
		go func() {
			if s.WaitForCacheSync(ctx) == nil {
				close(s.synced)
				s.onSync()
			}
		}()
	})
}

// check returns an error that names the informers that have not synced yet.
func (s *sharedInformers) check(ctx context.Context) error {
	now, cancel := context.WithCancel(ctx)
	cancel() // do not wait
	return s.WaitForCacheSync(now)
}
