package reconcile

import (
	"context"

	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/identity"
)

// Lazy stands for controllers that few clusters need. Until then they have no informers, indexes or
// goroutines. A Lazy serves one call of Run; see Controller.Lazy.
type Lazy struct {
	build func() ([]Controller, error)
	// needed is done after the first call of need.
	needed context.Context
	need   context.CancelFunc
}

// NewLazy returns a Lazy that calls build when its controllers are needed.
func NewLazy(build func() ([]Controller, error)) *Lazy {
	needed, need := context.WithCancel(context.Background())
	return &Lazy{build: build, needed: needed, need: need}
}

// Need starts the controllers, unless they have started. It does not block.
func (l *Lazy) Need() { l.need() }

// start runs the controllers as u from the first call of Need until ctx ends, and calls failed if they
// end with an error. After ctx has ended, wait returns when they have stopped.
func (l *Lazy) start(ctx context.Context, cfg Config, u *identity.User, failed func()) (wait func() error) {
	done := make(chan error, 1)
	stop := context.AfterFunc(l.needed, func() {
		list, err := l.build()
		for i := range list {
			list[i].User = u
		}
		if err == nil {
			err = Run(ctx, cfg, list)
		}
		if ctx.Err() != nil {
			err = nil // informers that have stopped accept no handlers
		}
		if done <- err; err != nil {
			failed()
		}
	})
	return func() error {
		if stop() {
			return nil
		}
		return <-done
	}
}

// AddIndex adds an index to a shared informer, which has it already if this server has been the leader
// before.
func AddIndex[T any](informer cache.SharedIndexInformer, name string, keys func(*T) []string) error {
	if informer.GetIndexer().GetIndexers()[name] != nil {
		return nil
	}
	return informer.AddIndexers(cache.Indexers{name: func(obj any) ([]string, error) { return keys(obj.(*T)), nil }})
}

// ByIndex returns the objects that have the key in an index from AddIndex.
func ByIndex[T any](informer cache.SharedIndexInformer, name, key string) []*T {
	objs, _ := informer.GetIndexer().ByIndex(name, key) // fails only if there is no such index
	list := make([]*T, len(objs))
	for i, o := range objs {
		list[i] = o.(*T)
	}
	return list
}
