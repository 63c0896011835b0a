package etcd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"skiff/internal/chans"
	"skiff/store"
)

// follow keeps the replica current. It does not log that etcd is away; keepAlive does.
func (s *Store) follow() {
	for {
		err := s.watch()
		if errors.Is(err, errDiverged) {
			s.cfg.Logger.Warn("loading the state from etcd again", "reason", err)
			s.reload()
		}
		if !chans.Sleep(s.ctx, retryInterval) {
			return
		}
	}
}

// reload loads the replica until that succeeds. Nothing is written in the meantime.
func (s *Store) reload() {
	s.mu.Lock()
	s.headAt = -1 // no head matches
	s.mu.Unlock()
	for delay := time.Second; ; delay = min(2*delay, time.Minute) {
		err := s.load(s.ctx)
		if err == nil || s.ctx.Err() != nil {
			return
		}
		s.cfg.Logger.Error("cannot load the state from etcd, retrying", "err", err)
		chans.Sleep(s.ctx, delay)
	}
}

// watch applies the changes in etcd until the watch fails or is stopped.
func (s *Store) watch() error {
	ctx, stop := context.WithCancelCause(requireLeader(s.ctx))
	defer stop(nil)
	s.mu.Lock()
	s.stopWatch = stop
	create := &pb.WatchCreateRequest{Key: s.keys.of(""), RangeEnd: s.keys.end(), StartRevision: s.position + 1}
	s.mu.Unlock()
	stream, err := pb.NewWatchClient(s.conn).Watch(ctx)
	if err == nil {
		err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	}
	for err == nil {
		var r *pb.WatchResponse
		switch r, err = stream.Recv(); {
		case err != nil:
		case r.CompactRevision != 0:
			err = fmt.Errorf("%w: etcd has compacted changes that this server has not seen", errDiverged)
		case r.Canceled:
			err = fmt.Errorf("etcd has canceled the watch: %s", r.CancelReason)
		default:
			err = s.apply(r.Events)
		}
	}
	return errors.Join(err, context.Cause(ctx))
}

// apply changes the replica. etcd sends the events of a transaction together and in the order of its
// operations, so counting them gives the revisions that the writer has assigned.
func (s *Store) apply(events []*mvccpb.Event) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.signal()
	defer s.state.EndBatch()
	var ops []store.Op
	for _, e := range events {
		key, deleted := string(e.Kv.Key[len(s.keys):]), e.Type == mvccpb.DELETE
		var err error
		switch name, isItem := strings.CutPrefix(key, itemsKey); {
		case isItem:
			var item store.Item
			if !deleted {
				item, err = decodeItem(name, e.Kv.Value)
			}
			ops = append(ops, store.Op{Key: name, Value: item.Value, Expect: store.AnyRevision})
		case deleted:
			err = s.unset(key)
		case key == headKey:
			err, ops = s.applyBatch(e.Kv, ops), nil
		default:
			err = s.set(key, e.Kv)
		}
		if err != nil {
			return err
		}
		s.position = e.Kv.ModRevision
	}
	if len(ops) > 0 {
		return fmt.Errorf("%w: another program has changed %s", errDiverged, ops[0].Key)
	}
	return nil
}

// applyBatch applies a new head and the changes that were written with it.
func (s *Store) applyBatch(kv *mvccpb.KeyValue, ops []store.Op) error {
	if err := s.set(headKey, kv); err != nil {
		return err
	}
	if s.head.Cluster != s.id.Cluster || s.head.Revision != s.state.Revision()+int64(len(ops)) {
		s.headAt = -1
		return fmt.Errorf("%w: %d changes do not lead from revision %d to %d", errDiverged, len(ops), s.state.Revision(), s.head.Revision)
	}
	if _, err := s.state.Apply(ops); err != nil || s.state.Revision() != s.head.Revision {
		s.headAt = -1
		return errors.Join(errDiverged, err)
	}
	if s.head.Writer == s.session {
		s.committed = s.head.Batch
	}
	return nil
}

// catchUp waits until the replica has a head that etcd has returned. had is the replica's headAt
// before that request was sent.
func (s *Store) catchUp(r *pb.RangeResponse, had int64) error {
	if len(r.Kvs) == 0 || r.Kvs[0].ModRevision < had {
		return s.lostChanges()
	}
	return s.awaitHead(r.Kvs[0].ModRevision)
}

// lostChanges has the replica loaded again, and returns the error for the request that has noticed.
func (s *Store) lostChanges() error {
	err := fmt.Errorf("%w: etcd has lost changes", errDiverged)
	s.restartWatch(err)
	return unavailableError{err}
}

// awaitHead waits until the replica has the head of an etcd revision.
func (s *Store) awaitHead(revision int64) error {
	for range 2 {
		ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
		err := s.await(ctx, func() bool { return s.headAt >= revision })
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		s.restartWatch(nil) // its member may hang
	}
	return unavailableError{errors.New("this server does not have the latest changes")}
}

func (s *Store) restartWatch(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopWatch(cause)
}
