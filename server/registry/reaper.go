package registry

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"skiff/internal/host/wallclock"
	"skiff/store"
)

// reapSlack limits how long objects may outlive their TTL, to TTL/reapSlack, so that they expire
// in batches.
const reapSlack = 20

// Reap removes expired objects of resources with a TTL until ctx is done. One server of a
// cluster has to run it, but it is safe to run on several. It sleeps while no object can expire.
func (r *Registry) Reap(ctx context.Context, log *slog.Logger) {
	done := make(chan struct{})
	var running int
	r.mu.RLock()
	for _, s := range r.stores {
		if s.res.TTL > 0 && s.res.StoredAs == nil {
			running++
			go func() {
				s.reap(ctx, log)
				done <- struct{}{}
			}()
		}
	}
	r.mu.RUnlock()
	for range running {
		<-done
	}
}

func (s *Store) reap(ctx context.Context, log *slog.Logger) {
	for ctx.Err() == nil {
		next, revision, err := s.expire(ctx)
		if err != nil && ctx.Err() == nil {
			log.Warn("cannot remove expired objects", "resource", s.gr.String(), "err", err)
			next = s.reg.now().Add(time.Minute)
		}
		if next.IsZero() {
			s.awaitChange(ctx, revision)
			continue
		}
		timer := wallclock.NewTimer(next.Sub(s.reg.now()))
		select {
		case <-ctx.Done():
		case <-timer.C:
		}
		timer.Stop()
	}
}

// expire removes expired objects and returns when to check again. next is zero if there were no
// objects left at revision.
func (s *Store) expire(ctx context.Context) (next time.Time, revision int64, err error) {
	list, err := s.reg.backend.List(ctx, s.prefix, store.ListOptions{Stale: true})
	if err != nil {
		return time.Time{}, 0, err
	}
	now := s.reg.now()
	var ops []store.Op
	for _, item := range list.Items {
		obj, err := s.Decode(item.Key, item.Value, item.Revision)
		if err != nil {
			return time.Time{}, 0, err
		}
		since := obj.GetCreationTimestamp().Time
		if s.res.LastUsed != nil {
			since = s.res.LastUsed(obj)
		}
		over := since.Add(s.res.TTL)
		if !over.After(now) {
			ops = append(ops, store.Op{Key: item.Key, Expect: item.Revision, Volatile: true})
			continue
		}
		if over = over.Add(s.res.TTL / reapSlack); next.IsZero() || over.Before(next) {
			next = over
		}
	}
	for len(ops) > 0 {
		n := min(len(ops), collectionBatch)
		if err := s.drop(ctx, ops[:n]); err != nil {
			return time.Time{}, 0, err
		}
		ops = ops[n:]
	}
	return next, list.Revision, nil
}

// drop removes the objects that have not changed in the meantime.
func (s *Store) drop(ctx context.Context, ops []store.Op) error {
	for len(ops) > 0 {
		_, err := s.reg.backend.Txn(ctx, ops...)
		var conflict *store.ConflictError
		if !errors.As(err, &conflict) {
			return err
		}
		ops = append(ops[:conflict.Op:conflict.Op], ops[conflict.Op+1:]...)
	}
	return nil
}

// awaitChange blocks until an object of the resource changes after revision.
func (s *Store) awaitChange(ctx context.Context, revision int64) {
	w, err := s.reg.backend.Watch(s.prefix, revision)
	if err != nil {
		return
	}
	defer w.Close()
	_, _ = w.Next(ctx) // the caller checks again in any case
}
