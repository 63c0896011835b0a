package registry

import (
	"context"

	"skiff/store"
)

// Observer is told about writes when they have been stored. It must neither block, nor keep or change the objects.
type Observer interface {
	// Observes reports whether Changed is to be called for a request.
	Observes(ctx context.Context, resource *Resource) bool
	// Changed gets nil for old after a create, and for now after a delete.
	Changed(ctx context.Context, resource *Resource, old, now Object)
}

// SetObserver must be called before the first write.
func (r *Registry) SetObserver(o Observer) { r.observer = o }

func (s *Store) isObserved(ctx context.Context) bool {
	return s.reg.observer != nil && s.reg.observer.Observes(ctx, s.res)
}

// commit is write, with the observer.
func (s *Store) commit(ctx context.Context, op store.Op, obj, old Object, others ...store.Op) (int64, error) {
	revision, err := s.write(ctx, op, obj, old, others...)
	if err == nil && s.isObserved(ctx) {
		s.reg.observer.Changed(ctx, s.res, old, obj)
	}
	return revision, err
}

// observeRemovals reports the items of a collection as deleted, also those that have only begun to be.
func (s *Store) observeRemovals(ctx context.Context, items []store.Item) {
	for i := 0; i < len(items) && s.isObserved(ctx); i++ {
		if old, err := s.Decode(items[i].Key, items[i].Value, items[i].Revision); err == nil {
			s.reg.observer.Changed(ctx, s.res, old, nil)
		}
	}
}
