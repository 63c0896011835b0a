package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"skiff/store"
	"skiff/store/rpc"
)

// Get implements store.Store.
func (s *Store) Get(ctx context.Context, key string, opts store.ReadOptions) (store.Item, int64, error) {
	if err := s.prepareRead(ctx, opts); err != nil {
		return store.Item{}, 0, err
	}
	return s.fsm.State().Get(key, opts.Revision)
}

// List implements store.Store.
func (s *Store) List(ctx context.Context, prefix string, opts store.ListOptions) (store.ListResult, error) {
	if err := s.prepareRead(ctx, opts.ReadOptions); err != nil {
		return store.ListResult{}, err
	}
	return s.fsm.State().List(prefix, opts)
}

// Count implements store.Store, from local state.
func (s *Store) Count(ctx context.Context, prefix string) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	return s.fsm.State().Count(prefix)
}

// Watch implements store.Store.
func (s *Store) Watch(prefix string, after int64) (store.Watcher, error) {
	return s.fsm.State().Watch(prefix, after)
}

// Revision implements store.Store.
func (s *Store) Revision() int64 { return s.fsm.State().Revision() }

// CatchUp waits until this server has everything that was acknowledged before the call, and reports
// whether it leads. The error is store.ErrUnavailable if there is no leader. A joining server
// without a log waits for a leader without a time limit.
func (s *Store) CatchUp(ctx context.Context) (leads bool, err error) {
	for {
		err := s.readBarrier(ctx)
		who, changed, closed := s.leadership.state()
		if !errors.Is(err, store.ErrUnavailable) || closed != nil || s.raft.LastIndex() > 0 {
			return who.local, errors.Join(err, closed)
		}
		// After leaderWait, requests fail at once.
		select {
		case <-changed:
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(catchUpInterval):
		}
	}
}

// prepareRead waits until the local state is recent enough for a read.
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
	return s.fsm.State().Wait(ctx, opts.MinRevision)
}

// readBarrier waits until the local state has everything that any server acknowledged or showed to a client before
// the call. A single server need not wait, because it acknowledges only what it has applied.
func (s *Store) readBarrier(ctx context.Context) error {
	if s.isSingleServer() {
		if who, err := s.leader(ctx); err != nil || who.local {
			return err
		}
	}
	revision, err := s.reads.do(ctx, s.leaderRevision)
	if err != nil || s.Revision() >= revision {
		return err
	}
	// A server that was removed, or whose disk is full, never receives it.
	waiting, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := s.fsm.State().Wait(waiting, revision); err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w: this server does not have the latest changes", store.ErrUnavailable)
	}
	return ctx.Err()
}

// leaderRevision returns a revision that the leader had after the start of the call.
func (s *Store) leaderRevision() (int64, error) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), leaderWait, store.ErrUnavailable)
	defer cancel()
	for t := (leaderRetry{}); ; {
		who, err := s.leader(ctx)
		if errors.Is(err, context.DeadlineExceeded) { // the leader was lost after the call began
			return 0, s.unavailable()
		} else if err != nil {
			return 0, err
		}
		var revision int64
		if who.local {
			revision, err = s.verifiedRevision(ctx)
		} else {
			revision, err = s.fetchRevision(ctx, who)
		}
		if err == nil || errors.Is(err, store.ErrClosed) {
			return revision, err
		}
		// Repeating the request is harmless.
		if err := s.waitToRetry(ctx, &t, who); err != nil {
			return 0, err
		}
	}
}

// verifiedRevision returns this server's revision if a majority still follows it. The revision includes all that was
// committed before the call, because a follower may have applied that first, and shown it to a client (ReadIndex, section
// 6.4 of Ongaro's dissertation).
func (s *Store) verifiedRevision(ctx context.Context) (int64, error) {
	who, changed, err := s.leadership.state()
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	committed := s.raft.CommitIndex()
	if !who.local || s.confirmLeadership(ctx, who.term, changed) != nil || s.readable.wait(ctx, committed) != nil {
		return 0, rpc.ErrNotLeader
	}
	return s.Revision(), nil
}
