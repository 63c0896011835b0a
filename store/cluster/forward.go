package cluster

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"skiff/store"
	"skiff/store/fsm"
	"skiff/store/rpc"
)

// The kinds of requests between servers. The numbers are part of the protocol.
const (
	// kindAppend makes the leader append the body to the log. The response is the revision
	// (8 bytes) and what fsm.AppendResults appends.
	kindAppend = 1
	// kindRevision asks for the leader's revision, confirmed by a majority (8 bytes).
	kindRevision = 2
	// kindStatus asks for a status. The body is a statusRequest.
	kindStatus = 3
	// kindAdd and kindRemove add or remove a server. The body is a memberRequest.
	kindAdd    = 4
	kindRemove = 5
	// kindServers asks for a []Server, as the leader sees them.
	kindServers = 6
	// kindAppendToReserve is like kindAppend, but may use the space that is kept for the time when the disk is full.
	kindAppendToReserve = 7
	// kindMeet is the only request that servers of other branches may send. Body and response are an introduction.
	kindMeet = 8
)

const (
	// newLeaderTimeout is how long requests wait for a new leader to be ready.
	newLeaderTimeout = 2 * time.Second
	// forwardTimeout limits the wait for the leader's response to a write. The loss of a leader is
	// usually detected much earlier.
	forwardTimeout = 30 * time.Second
	// catchUpTimeout limits the wait for acknowledged changes to arrive on this server.
	catchUpTimeout = 5 * time.Second
	// retryInterval is the pause between attempts while the servers disagree about the leader.
	retryInterval = 20 * time.Millisecond
)

// leaderRetry limits how long a request looks for the leader.
type leaderRetry struct{ started time.Time }

// waitToRetry waits before the next attempt to find the leader, after who turned out not to lead.
// It returns an error after leaderWait.
func (s *Store) waitToRetry(ctx context.Context, t *leaderRetry, who leader) error {
	if t.started.IsZero() {
		t.started = time.Now()
	}
	if time.Since(t.started) > leaderWait {
		return s.unavailable()
	}
	now, changed, err := s.leadership.state()
	if err != nil || now != who {
		return err
	}
	timer := time.NewTimer(retryInterval)
	defer timer.Stop()
	select {
	case <-changed:
		return nil
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// leader returns the leader. It waits for an election.
func (s *Store) leader(ctx context.Context) (leader, error) {
	who, err := s.leadership.wait(ctx)
	if errors.Is(err, store.ErrUnavailable) {
		err = s.unavailable()
	}
	return who, err
}

// addressOf returns the address of a server, "" if it is not known.
func (s *Store) addressOf(id raft.ServerID) string {
	for _, server := range s.servers() {
		if server.ID == id {
			return string(server.Address)
		}
	}
	return ""
}

// servers returns the servers of the cluster.
func (s *Store) servers() []raft.Server {
	return withoutMarks(s.raft.GetConfiguration().Configuration()).Servers
}

// call sends a request to another server. The error is rpc.ErrNotLeader if that server cannot have
// processed the request.
func (s *Store) call(ctx context.Context, id raft.ServerID, kind byte, body []byte) ([]byte, error) {
	answer, err := s.peers.Call(ctx, s.addressOf(id), kind, body)
	if errors.Is(err, rpc.ErrNotSent) {
		err = fmt.Errorf("%w: %w", rpc.ErrNotLeader, err)
	}
	return answer, err
}

// forward makes the leader append an entry. It then waits until this server has the leader's
// revision, or ctx ends, so that clients can read their own writes here.
func (s *Store) forward(ctx context.Context, who leader, entry []byte, reserve bool) ([]fsm.Result, error) {
	asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), forwardTimeout)
	defer cancel()
	kind := byte(kindAppend)
	if reserve {
		kind = kindAppendToReserve
	}
	answer, err := s.call(asking, who.id, kind, entry)
	if err != nil {
		return nil, err
	}
	revision, rest, err := decodeRevision(answer)
	if err != nil {
		return nil, err
	}
	results, err := fsm.DecodeResults(rest)
	if err != nil {
		return nil, fmt.Errorf("%w: the leader's answer: %w", store.ErrUnknownOutcome, err)
	}
	ctx, cancel = context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	// The write is committed, even if it does not arrive here in time. Reads wait for it.
	_ = s.fsm.State().Wait(ctx, revision)
	return results, nil
}

// fetchRevision returns the leader's revision, after a majority has confirmed its leadership.
func (s *Store) fetchRevision(ctx context.Context, who leader) (int64, error) {
	answer, err := s.call(ctx, who.id, kindRevision, nil)
	if err != nil {
		return 0, err
	}
	revision, _, err := decodeRevision(answer)
	return revision, err
}

func decodeRevision(b []byte) (int64, []byte, error) {
	if len(b) < 8 {
		return 0, nil, fmt.Errorf("%w: the leader's answer is too short", store.ErrUnknownOutcome)
	}
	return int64(binary.BigEndian.Uint64(b)), b[8:], nil
}

// handleRequest answers requests of other servers. It is an rpc.Handler.
func (s *Store) handleRequest(ctx context.Context, kind byte, body []byte) ([]byte, error) {
	switch kind {
	case kindStatus:
		return s.handleStatus(body)
	case kindMeet:
		return json.Marshal(s.introduction())
	case kindServers:
		return json.Marshal(s.listServers(ctx))
	case kindAppend, kindAppendToReserve, kindRevision, kindAdd, kindRemove:
	default:
		return nil, fmt.Errorf("unknown request %d: upgrade this server", kind)
	}
	if err := s.requireLeader(ctx); err != nil {
		return nil, err
	}
	switch kind {
	case kindAdd:
		if err := s.handleAdd(ctx, body); err != nil {
			return nil, err
		}
		// The new server has to know its branch before it meets another one.
		return json.Marshal(s.lineage.ledger.Load())
	case kindRemove:
		return nil, s.handleRemove(ctx, body)
	case kindRevision:
		revision, err := s.verifiedRevision(ctx)
		s.broadcaster.notifyNow()
		return binary.BigEndian.AppendUint64(nil, uint64(revision)), err
	}
	results, err := s.appendChecked(body, kind == kindAppendToReserve)
	if err != nil {
		return nil, err
	}
	s.broadcaster.notifyNow()
	return fsm.AppendResults(binary.BigEndian.AppendUint64(nil, uint64(s.Revision())), results), nil
}

// requireLeader waits until this server is ready to act as the leader. It returns rpc.ErrNotLeader
// if the server does not lead.
func (s *Store) requireLeader(ctx context.Context) error {
	if s.raft.State() != raft.Leader {
		return rpc.ErrNotLeader
	}
	if err := s.leadership.waitLocal(ctx, newLeaderTimeout); err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrNotLeader, err)
	}
	return nil
}
