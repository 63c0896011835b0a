package encryption

import (
	"context"
	"errors"
	"sync"
	"weak"

	"skiff/store"
)

// Watch implements store.Store.
func (e *encryptedStore) Watch(prefix string, after int64) (store.Watcher, error) {
	w, err := e.Store.Watch(prefix, after)
	if err != nil {
		return nil, err
	}
	return &watcher{w, e.keys}, nil
}

type watcher struct {
	store.Watcher
	keys *Keys
}

// Next implements store.Watcher.
func (w *watcher) Next(ctx context.Context) (store.Batch, error) {
	batch, err := w.Watcher.Next(ctx)
	if err == nil {
		err = w.keys.plainEvents(batch.Events)
	}
	return batch, err
}

// Poll implements store.Watcher.
func (w *watcher) Poll() (store.Batch, <-chan struct{}, error) {
	batch, wake, err := w.Watcher.Poll()
	if err == nil {
		err = w.keys.plainEvents(batch.Events)
	}
	return batch, wake, err
}

// plainEvents replaces encrypted events with decrypted ones.
func (k *Keys) plainEvents(events []*store.Event) error {
	for i, e := range events {
		if !encrypted(e.Key, e.Value) && !encrypted(e.Key, e.Prev) {
			continue
		}
		err := k.with(context.Background(), func(r *ring) (err error) {
			events[i], err = r.event(e)
			return err
		})
		if errors.Is(err, errUnknownKey) {
			return store.ErrCompacted // the event is from before the last start, and its key was removed
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// shared caches the decrypted event for all watchers. The pointer is weak, so that the store's
// history does not keep a second copy of each event.
type shared struct {
	mu    sync.Mutex
	event weak.Pointer[store.Event]
}

func newShared() any { return new(shared) }

func (r *ring) event(e *store.Event) (*store.Event, error) {
	s := e.Memo(newShared).(*shared)
	s.mu.Lock()
	defer s.mu.Unlock()
	if plain := s.event.Value(); plain != nil {
		return plain, nil
	}
	plain := &store.Event{Key: e.Key, Revision: e.Revision, PrevRevision: e.PrevRevision}
	var err error
	if plain.Value, err = r.plain(e.Key, e.Value); err != nil {
		return nil, err
	}
	if plain.Prev, err = r.plain(e.Key, e.Prev); err != nil {
		return nil, err
	}
	s.event = weak.Make(plain)
	return plain, nil
}
