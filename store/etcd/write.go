package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"skiff/store"
	"skiff/store/mvcc"
)

// proposal is a transaction on its way to etcd.
type proposal struct {
	ctx  context.Context
	ops  []store.Op
	size int
	// revisions and err are valid when done is closed.
	revisions []int64
	err       error
	done      chan struct{}
}

// opSize returns about how many bytes a change takes in a request.
func opSize(key string, value []byte) int { return len(key) + len(value) + 48 }

// Txn implements store.Store. Volatile changes are as durable as the others.
func (s *Store) Txn(ctx context.Context, ops ...store.Op) ([]int64, error) {
	if err := errors.Join(ctx.Err(), mvcc.CheckOps(ops)); err != nil || len(ops) == 0 {
		return nil, err
	}
	if len(ops) > maxOps {
		return nil, fmt.Errorf("%d keys, at most %d: %w", len(ops), maxOps, store.ErrTooLarge)
	}
	return s.propose(ctx, slices.Clone(ops))
}

func (s *Store) propose(ctx context.Context, ops []store.Op) ([]int64, error) {
	if err := s.usable(); err != nil {
		return nil, err
	}
	p := &proposal{ctx: ctx, ops: ops, done: make(chan struct{})}
	for _, op := range ops {
		p.size += opSize(op.Key, op.Value)
	}
	select {
	case s.proposals <- p:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.ctx.Done():
		return nil, store.ErrClosed
	}
	select {
	case <-p.done:
		return p.revisions, p.err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", store.ErrUnknownOutcome, ctx.Err())
	}
}

// write commits the proposals in batches, one at a time.
func (s *Store) write() {
	var pending []*proposal
	for {
		if len(pending) == 0 {
			select {
			case p := <-s.proposals:
				pending = append(pending, p)
			case <-s.ctx.Done():
				return
			}
		}
		s.awaitTurn()
		pending = drain(s.proposals, pending)
		b := s.plan(pending)
		err := s.commit(b)
		if errors.Is(err, errOvertaken) {
			continue
		}
		for _, p := range b.proposals {
			if err != nil {
				p.revisions, p.err = nil, err
			}
			close(p.done)
		}
		pending = b.rest
	}
}

// turnTimeout is how long a server waits for each one before it, which may have stopped.
const turnTimeout = 250 * time.Millisecond

// awaitTurn lets the servers write first that have lost a race earlier than this one. Otherwise a
// busy server that is close to etcd would keep the others from ever writing.
func (s *Store) awaitTurn() {
	s.mu.Lock()
	ahead := slices.IndexFunc(s.waiting, func(w waiter) bool { return w.session == s.session })
	if ahead < 0 {
		ahead = len(s.waiting)
	}
	if ahead == 0 {
		s.mu.Unlock()
		return
	}
	last := s.waiting[ahead-1].since
	s.mu.Unlock()
	isAhead := func(w waiter) bool { return w.since <= last }
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(ahead)*turnTimeout)
	defer cancel()
	if s.await(ctx, func() bool { return !slices.ContainsFunc(s.waiting, isAhead) }) != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.waiting = slices.DeleteFunc(s.waiting, isAhead)
	}
}

// batch is one transaction of etcd.
type batch struct {
	// proposals have their results if the batch is committed. rest must wait for the next one.
	proposals, rest []*proposal
	changes         []*pb.RequestOp
	// head replaces the head of the etcd revision after.
	head  head
	after int64
	loads int
}

// plan decides the outcome of as many proposals as fit into a batch. No two of them have a key in
// common, because etcd cannot change a key twice in a transaction.
func (s *Store) plan(pending []*proposal) *batch {
	s.batches++
	s.mu.Lock()
	b := &batch{head: s.head, after: s.headAt, loads: s.loads}
	if s.mayTakeOver() {
		b.head.Leader, b.head.Term = s.session, b.head.Term+1
	}
	view, _, _ := s.state.View() // a table does not fail
	s.mu.Unlock()
	defer view.Close()
	b.head.Writer, b.head.Batch = s.session, s.batches
	changed, size := map[string]bool{}, 0
	for _, p := range pending {
		full := len(b.changes) > 0 && (size+p.size > batchBytes || len(b.changes)+len(p.ops) > maxOps)
		if full || slices.ContainsFunc(p.ops, func(op store.Op) bool { return changed[op.Key] }) {
			b.rest = append(b.rest, p)
			continue
		}
		b.proposals = append(b.proposals, p)
		if p.revisions, p.err = nil, p.check(view); p.err != nil {
			continue
		}
		size += p.size
		for _, op := range p.ops {
			changed[op.Key] = true
			p.revisions = append(p.revisions, b.add(s.keys, view, op))
		}
	}
	return b
}

// check returns why the proposal must not be applied to view. A fence is exact: the head names the
// leader, so the batch fails if another server has taken over since view.
func (p *proposal) check(view mvcc.View) error {
	if holds := store.FenceFromContext(p.ctx); holds != nil && !holds() {
		return store.ErrFenced
	}
	if err := p.ctx.Err(); err != nil {
		return err
	}
	for i, op := range p.ops {
		if current, _ := view.Get(op.Key); op.Expect != store.AnyRevision && op.Expect != current.Revision {
			current.Key = op.Key
			return &store.ConflictError{Op: i, Current: current}
		}
	}
	return nil
}

// add adds a change and returns its revision, 0 if it changes nothing.
func (b *batch) add(k keys, view mvcc.View, op store.Op) int64 {
	switch _, exists := view.Get(op.Key); {
	case op.Value != nil:
		b.changes = append(b.changes, k.put(itemsKey+op.Key, encodeItem(b.head.Revision+1, op.Value)))
	case exists:
		b.changes = append(b.changes, k.delete(itemsKey+op.Key))
	default:
		return 0
	}
	b.head.Revision++
	return b.head.Revision
}

// errOvertaken means that another server has written first, and the batch must be planned again.
var errOvertaken = errors.New("the head has changed")

// commit writes a batch, even one without changes: that confirms its conflicts. A request without a
// response is sent again. That is safe, because only one of them can find the expected head.
func (s *Store) commit(b *batch) error {
	if err := s.usable(); err != nil {
		return err
	}
	request := &pb.TxnRequest{
		Compare: s.keys.modified(headKey, pb.Compare_EQUAL, b.after),
		Success: append(nest(b.changes), s.keys.put(headKey, b.head.encode())),
		Failure: []*pb.RequestOp{s.keys.get(headKey), s.keys.put(waitingKey, []byte(s.session))},
	}
	uncertain := false
	r, err := retry(s.ctx, func(ctx context.Context) (*pb.TxnResponse, error) {
		var member peer.Peer
		r, err := s.kv.Txn(ctx, request, grpc.Peer(&member))
		uncertain = uncertain || isTransient(err) && member.Addr != nil && status.Convert(err).Message() != "etcdserver: no leader"
		return r, err
	})
	if err != nil {
		err = writeError(err)
	} else if r.Succeeded {
		_ = s.awaitHead(r.Header.Revision) // it is committed in any case, and reads wait for it
		return nil
	} else if err = s.catchUp(r.Responses[0].GetResponseRange(), b.after); err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.committed == b.head.Batch {
			return nil // by an earlier attempt
		}
		if !uncertain || s.loads == b.loads {
			return errOvertaken
		}
		err = errDiverged
	}
	if uncertain {
		return fmt.Errorf("%w: %v", store.ErrUnknownOutcome, err) // it must not also be an ErrUnavailable
	}
	return err
}

// writeError returns the store's error for one of etcd. Their texts are part of its API.
func writeError(err error) error {
	switch text := status.Convert(err).Message(); {
	case strings.Contains(text, "database space exceeded"):
		return fmt.Errorf("%w: etcd has reached its quota, defragment it and disarm the alarm", store.ErrNoSpace)
	case strings.Contains(text, "request is too large"), strings.Contains(text, "larger than max"), strings.Contains(text, "too many operations"):
		return fmt.Errorf("%w: %s", store.ErrTooLarge, text)
	}
	return unavailableError{err}
}
