package etcd

import (
	"context"
	"fmt"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skiff/internal/chans"
)

// compactInterval is upstream's: the history is kept for five to ten minutes.
const compactInterval = 5 * time.Minute

// Compact implements store.Store for the history of this server.
func (s *Store) Compact(_ context.Context, revision int64) error {
	s.state.Compact(revision)
	return nil
}

// compactRegularly drops the old history of the replica and, on the leader, that of etcd, which
// would otherwise grow until it reaches its quota.
func (s *Store) compactRegularly() {
	for {
		s.mu.Lock()
		revision, position := s.head.Revision, s.position
		s.mu.Unlock()
		if !chans.Sleep(s.ctx, compactInterval) {
			return
		}
		s.state.Compact(revision)
		s.mu.Lock()
		leads := s.leads()
		s.mu.Unlock()
		if !leads {
			continue
		}
		if err := s.compactEtcd(s.ctx, position); err != nil && s.ctx.Err() == nil {
			s.cfg.Logger.Warn("cannot compact etcd", "err", err)
		}
	}
}

func (s *Store) compactEtcd(ctx context.Context, revision int64) error {
	_, err := retry(ctx, func(ctx context.Context) (*pb.CompactionResponse, error) {
		return s.kv.Compact(ctx, &pb.CompactionRequest{Revision: revision})
	})
	if status.Code(err) == codes.OutOfRange {
		return nil // it was compacted already
	}
	return err
}

// Purge removes values that were deleted or overwritten before the call from etcd's history, unless
// this generation or a later one was already purged. They stay in etcd's files until its
// administrator defragments it and its log has moved on.
func (s *Store) Purge(ctx context.Context, generation int64) error {
	s.mu.Lock()
	done := s.purged >= generation
	s.mu.Unlock()
	if done {
		return nil
	}
	err := s.readBarrier(ctx)
	s.mu.Lock()
	position := s.position
	s.mu.Unlock()
	if err == nil {
		err = s.compactEtcd(ctx, position)
	}
	if err == nil {
		_, err = s.txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{s.keys.put(purgedKey, strconv.AppendInt(nil, generation, 10))}})
	}
	if err == nil {
		_, err = s.propose(ctx, nil) // after that, the replica has the generation
	}
	if err != nil {
		return fmt.Errorf("purge old values from etcd: %w", err)
	}
	return nil
}

// Purged returns the generation that was purged last, 0 for none.
func (s *Store) Purged() (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.purged, nil
}
