package etcd

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"skiff/store"
)

// Get implements store.Store.
func (s *Store) Get(ctx context.Context, key string, opts store.ReadOptions) (store.Item, int64, error) {
	if err := s.prepareRead(ctx, opts); err != nil {
		return store.Item{}, 0, err
	}
	return s.state.Get(key, opts.Revision)
}

// List implements store.Store.
func (s *Store) List(ctx context.Context, prefix string, opts store.ListOptions) (store.ListResult, error) {
	if err := s.prepareRead(ctx, opts.ReadOptions); err != nil {
		return store.ListResult{}, err
	}
	return s.state.List(prefix, opts)
}

// Count implements store.Store, from local state.
func (s *Store) Count(ctx context.Context, prefix string) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	return s.state.Count(prefix)
}

// Watch implements store.Store.
func (s *Store) Watch(prefix string, after int64) (store.Watcher, error) {
	return s.state.Watch(prefix, after)
}

// Revision implements store.Store.
func (s *Store) Revision() int64 { return s.state.Revision() }

func (s *Store) prepareRead(ctx context.Context, opts store.ReadOptions) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !opts.Stale {
		if err := s.readBarrier(ctx); err != nil {
			return err
		}
	}
	if opts.MinRevision == 0 {
		return nil
	}
	return s.state.Wait(ctx, opts.MinRevision)
}

// readBarrier waits until the replica has everything that was acknowledged before the call.
func (s *Store) readBarrier(ctx context.Context) error {
	if err := s.usable(); err != nil {
		return err
	}
	confirmed := make(chan error, 1)
	select {
	case s.readers <- confirmed:
	case <-ctx.Done():
		return ctx.Err()
	case <-s.ctx.Done():
		return store.ErrClosed
	}
	select {
	case err := <-confirmed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// confirmReads asks etcd once for all readers that are waiting.
func (s *Store) confirmReads() {
	for {
		var readers []chan error
		select {
		case first := <-s.readers:
			readers = drain(s.readers, append(readers, first))
		case <-s.ctx.Done():
			return
		}
		err := s.usable()
		if err == nil {
			err = s.sync(s.ctx)
		}
		for _, confirmed := range readers {
			confirmed <- err
		}
	}
}

// maxDrained bounds the requests that share one request to etcd.
const maxDrained = 1024

// drain appends the values whose senders are waiting.
func drain[T any](from <-chan T, to []T) []T {
	for len(to) < maxDrained {
		select {
		case v := <-from:
			to = append(to, v)
		default:
			return to
		}
	}
	return to
}

// sync waits until the replica has etcd's current head.
func (s *Store) sync(ctx context.Context) error {
	s.mu.Lock()
	had, position := s.headAt, s.position
	s.mu.Unlock()
	r, err := retry(ctx, func(ctx context.Context) (*pb.RangeResponse, error) {
		return s.kv.Range(ctx, &pb.RangeRequest{Key: s.keys.of(headKey), KeysOnly: true})
	})
	if err != nil {
		return unavailableError{err}
	}
	// If etcd has gone back to a state with the same head, the watch waits for later revisions than it has.
	if had > 0 && (r.Header.Revision < position || len(r.Kvs) > 0 && r.Kvs[0].ModRevision > had && r.Kvs[0].ModRevision <= position) {
		return s.lostChanges()
	}
	return s.catchUp(r, had)
}
