package cluster

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"skiff/internal/chans"
	"skiff/store"
	"skiff/store/fsm"
	"skiff/store/mvcc"
	"skiff/store/prealloc"
	"skiff/store/rpc"
)

const (
	// proposers is how many log entries are in flight at a time. Transactions that arrive while all
	// proposers are busy share the next entry.
	proposers = 2
	// maxTxns and maxEntryBytes limit the transactions of one log entry.
	maxTxns       = 512
	maxEntryBytes = 1 << 20
	queueLength   = 1024
	// maxWaiting is how many patient proposals are worth a sync of their own. Each keeps a seat of the API server while
	// it waits, so they must stay fewer than the 49 seats of the smallest priority level that tenants reach by default.
	maxWaiting = 32
)

// The states of a proposal.
const (
	queued = iota
	taken
	abandoned
)

// proposal is a transaction or a command on its way to the log. A command gets its own entry.
type proposal struct {
	ops     []store.Op
	command *fsm.Command
	size    int
	// single is true if the leader's disk is full. The proposal then gets its own entry, and reserve says whether it
	// comes from a context of store.WithReserve.
	single, reserve bool
	// patient is true until the proposal has waited for others, see store.Op.
	patient bool
	// fence is the fence from store.WithFence, nil if there is none.
	fence func() bool
	state atomic.Int32
	// result is sent once for each time that the proposal is taken.
	result chan fsm.Result
}

type proposalQueue struct {
	proposals, patient chan *proposal
	// grown signals that the queue of patient proposals has another one.
	grown  chan struct{}
	closed chan struct{}
}

func (p *proposalQueue) init() {
	p.proposals, p.patient = make(chan *proposal, queueLength), make(chan *proposal, queueLength)
	p.grown, p.closed = make(chan struct{}, 1), make(chan struct{})
}

// close fails the proposals that are still queued.
func (p *proposalQueue) close() { close(p.closed) }

// Txn implements store.Store.
func (s *Store) Txn(ctx context.Context, ops ...store.Op) ([]int64, error) {
	if len(ops) == 0 {
		return nil, ctx.Err()
	}
	if err := mvcc.CheckOps(ops); err != nil {
		return nil, err
	}
	p := &proposal{ops: ops, fence: store.FenceFromContext(ctx), result: make(chan fsm.Result, 1)}
	p.patient = ops[0].Patient && !s.isSingleServer()
	for i := range ops {
		p.size += fsm.SizeOf(&ops[i])
	}
	if p.size > maxTxnBytes {
		return nil, fmt.Errorf("%d bytes, at most %d: %w", p.size, maxTxnBytes, store.ErrTooLarge)
	}
	res := s.submit(ctx, p)
	return res.Revisions, res.Err
}

// Compact implements store.Store.
func (s *Store) Compact(ctx context.Context, revision int64) error {
	p := &proposal{command: &fsm.Command{Kind: fsm.KindCompact, Revision: revision}, result: make(chan fsm.Result, 1)}
	if err := s.submit(ctx, p).Err; err != nil {
		return err
	}
	// A follower receives the command later. Compacting twice is harmless.
	s.fsm.State().Compact(revision)
	return nil
}

// submit proposes p and waits for its result. If p reached a server that does not lead, it had no
// effect, and submit retries with the next leader.
func (s *Store) submit(ctx context.Context, p *proposal) fsm.Result {
	for t := (leaderRetry{}); ; {
		if err := ctx.Err(); err != nil {
			return fsm.Result{Err: err}
		}
		who, err := s.leader(ctx)
		if err != nil {
			return fsm.Result{Err: err}
		}
		res := s.enqueue(ctx, p)
		switch {
		case errors.Is(res.Err, rpc.ErrNotLeader):
			if err := s.waitToRetry(ctx, &t, who); err != nil {
				return fsm.Result{Err: err}
			}
		case errors.Is(res.Err, store.ErrNoSpace) && !p.single:
			p.single, p.reserve = true, store.MayUseReserve(ctx)
		default:
			return res
		}
		p.state.Store(queued)
	}
}

// enqueue puts p into the queue and waits for its result.
func (s *Store) enqueue(ctx context.Context, p *proposal) fsm.Result {
	queue := s.queue.proposals
	if p.patient {
		queue, p.patient = s.queue.patient, false
	}
	select {
	case queue <- p:
		if queue == s.queue.patient {
			chans.Notify(s.queue.grown)
		}
	case <-ctx.Done():
		return fsm.Result{Err: ctx.Err()}
	case <-s.queue.closed:
		return fsm.Result{Err: store.ErrClosed}
	}
	select {
	case res := <-p.result:
		return res
	case <-ctx.Done():
		if p.state.CompareAndSwap(queued, abandoned) {
			return fsm.Result{Err: ctx.Err()}
		}
		return fsm.Result{Err: fmt.Errorf("%w: %w", store.ErrUnknownOutcome, ctx.Err())}
	case <-s.queue.closed:
		if p.state.CompareAndSwap(queued, abandoned) {
			return fsm.Result{Err: store.ErrClosed}
		}
		return <-p.result
	}
}

// propose takes transactions from a queue and has them committed, until ctx ends. gather waits for further ones.
func (s *Store) propose(ctx context.Context, queue <-chan *proposal, gather func()) {
	var next *proposal // the one that did not fit into the last entry
	for {
		if next == nil {
			select {
			case next = <-queue:
			case <-ctx.Done():
				return
			}
			gather()
		}
		var batch []*proposal
		batch, next = collect(next, queue)
		if queue == s.queue.patient { // the log stores the difference from the last entry with the same keys in the same order
			slices.SortStableFunc(batch, func(a, b *proposal) int { return strings.Compare(a.ops[0].Key, b.ops[0].Key) })
		}
		if len(batch) > 0 {
			s.commit(ctx, batch)
		}
		if next != nil && ctx.Err() != nil {
			next.result <- fsm.Result{Err: store.ErrClosed}
			return
		}
	}
}

// startProposers starts the goroutines that empty the queues.
func (s *Store) startProposers(ctx context.Context) {
	for range proposers {
		// Clients that were answered together send their next requests in short succession.
		// Yielding lets these share an entry, instead of the first one getting its own.
		s.done.Go(func() { s.propose(ctx, s.queue.proposals, runtime.Gosched) })
	}
	s.done.Go(func() { s.propose(ctx, s.queue.patient, func() { s.queue.gatherPatient(ctx) }) })
}

// gatherPatient waits for the next moment for renewals, or until maxWaiting proposals wait with the caller's own.
func (p *proposalQueue) gatherPatient(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, untilRenewals(time.Now()))
	defer cancel()
	for 1+len(p.patient) < maxWaiting {
		select {
		case <-p.grown:
		case <-ctx.Done():
			return
		}
	}
}

// untilRenewals returns how long patient proposals wait, at most store.Patience. All servers choose the same moments, if
// their clocks agree.
//
// The holder of a lease sleeps for retryPeriod after each renewal. At evenly spaced moments, each holder would keep its
// own. These are uneven: after the last one of a cycle, a holder is just in time for the last of the next cycle, and
// after any other, for the one before that. So within a few renewals, all holders share one sync per cycle.
func untilRenewals(now time.Time) time.Duration {
	const (
		retryPeriod = 2 * time.Second // the default of client-go and controller-runtime
		cycle, step = retryPeriod + store.Patience, retryPeriod/3 + 1
	)
	phase := time.Duration(uint64(now.UnixNano()) % uint64(cycle))
	if phase >= retryPeriod {
		return cycle - phase
	}
	return step - phase%step
}

// collect returns first and the queued proposals that can share its entry. next is a proposal that
// has left the queue but cannot.
func collect(first *proposal, queue <-chan *proposal) (batch []*proposal, next *proposal) {
	size := 0
	for p := first; ; {
		if p.take() {
			if len(batch) > 0 && (p.alone() || batch[0].alone() || size+p.size > maxEntryBytes) {
				return batch, p
			}
			batch = append(batch, p)
			size += p.size
		}
		if len(batch) == maxTxns {
			return batch, nil
		}
		select {
		case p = <-queue:
		default:
			return batch, nil
		}
	}
}

// alone reports whether the proposal gets its own entry.
func (p *proposal) alone() bool { return p.command != nil || p.single }

// take marks the proposal as taken, so that it cannot be abandoned. It returns false if it already
// was.
func (p *proposal) take() bool {
	return p.state.CompareAndSwap(queued, taken) || p.state.Load() == taken
}

// commit proposes one log entry and delivers the results. ctx is the store's context.
func (s *Store) commit(ctx context.Context, batch []*proposal) {
	who, _, err := s.leadership.state()
	if err != nil {
		deliverResults(batch, nil, err)
		return
	}
	if batch = dropFenced(batch, who); len(batch) == 0 {
		return
	}
	command := batch[0].command
	if command == nil {
		command = &fsm.Command{Kind: fsm.KindTxns, Txns: make([][]store.Op, len(batch))}
		for i, p := range batch {
			command.Txns[i] = p.ops
		}
	}
	results, err := s.proposeEntry(ctx, who, command.Encode(), batch[0].reserve)
	deliverResults(batch, results, err)
}

// dropFenced fails the proposals whose fence does not hold, or that another server would commit,
// and returns the rest.
func dropFenced(batch []*proposal, who leader) []*proposal {
	return slices.DeleteFunc(batch, func(p *proposal) bool {
		if p.fence == nil || who.local && p.fence() {
			return false
		}
		p.result <- fsm.Result{Err: store.ErrFenced}
		return true
	})
}

// deliverResults sends the result of an entry to each of its proposals.
func deliverResults(batch []*proposal, results []fsm.Result, err error) {
	for i, p := range batch {
		switch {
		case err != nil:
			p.result <- fsm.Result{Err: err}
		case results == nil:
			p.result <- fsm.Result{}
		default:
			p.result <- results[i]
		}
	}
}

// proposeEntry makes the leader append an entry to the log. It returns the entry's results, nil for
// a command without any, once this server has them, too. The error rpc.ErrNotLeader means that
// nothing was written, and that another server may lead now.
func (s *Store) proposeEntry(ctx context.Context, who leader, entry []byte, reserve bool) ([]fsm.Result, error) {
	if !who.local && who.id != "" {
		return s.forward(ctx, who, entry, reserve)
	}
	return s.appendChecked(entry, reserve)
}

// appendEntry appends an entry to the log, if this server leads.
func (s *Store) appendEntry(entry []byte) ([]fsm.Result, error) {
	if !s.appendMu.TryRLock() {
		return nil, rpc.ErrNotLeader // leadership is being transferred
	}
	defer s.appendMu.RUnlock()
	if s.appendsClosed || s.Superseded() != nil {
		return nil, rpc.ErrNotLeader
	}
	future := s.raft.Apply(entry, 0)
	if err := future.Error(); err != nil {
		return nil, proposeError(err)
	}
	s.broadcaster.notify()
	results, _ := future.Response().([]fsm.Result)
	return results, nil
}

// proposeError translates raft's error for a proposal.
func proposeError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return rpc.ErrNotLeader
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
		return fmt.Errorf("%w: %w", store.ErrUnknownOutcome, err)
	}
	return storageError(err)
}

// storageError translates an error of the disk.
func storageError(err error) error {
	if prealloc.IsFull(err) {
		return fmt.Errorf("%w: %w", store.ErrNoSpace, err)
	}
	return fmt.Errorf("%w: %w", store.ErrUnknownOutcome, err)
}
