package cluster

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"skiff/internal/chans"
	"skiff/store/rpc"
)

const (
	// confirmTimeout ends a round of heartbeats early enough for the read to try again, because the voters may have changed.
	confirmTimeout = 2 * heartbeatTimeout
	// confirmPause keeps a stream of reads from flooding a server that is down with connections.
	confirmPause = heartbeatTimeout / 10
)

// confirmLeadership returns nil once a majority of the voters has accepted a heartbeat of term that was sent after the
// call began, so no later leader existed then. It returns rpc.ErrNotLeader when ctx ends, when lost is closed, or after
// confirmTimeout.
//
// raft's VerifyLeader does not prove that. It counts servers without a vote, and answers that were already on their way,
// which are what a leader reads first after it has been paused and replaced.
func (s *Store) confirmLeadership(ctx context.Context, term uint64, lost <-chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	voters := slices.DeleteFunc(slices.Clone(s.servers()), func(server raft.Server) bool { return server.Suffrage != raft.Voter })
	accepted := make(chan struct{}, len(voters))
	for _, voter := range voters {
		go func() {
			if s.awaitAcceptance(ctx, voter.ID, term) {
				accepted <- struct{}{}
			}
		}()
	}
	for range len(voters)/2 + 1 {
		select {
		case <-accepted:
		case <-lost:
			return rpc.ErrNotLeader
		case <-ctx.Done():
			return rpc.ErrNotLeader
		}
	}
	return nil
}

// awaitAcceptance reports whether a server accepts this one as the leader of term before ctx ends. Concurrent calls share
// their heartbeats, so that a server that does not answer occupies only one connection.
func (s *Store) awaitAcceptance(ctx context.Context, id raft.ServerID, term uint64) bool {
	if id == s.self() {
		return s.leadsIn(term)
	}
	heartbeats, _ := s.heartbeats.LoadOrStore(id, &coalescer[uint64]{})
	for ctx.Err() == nil {
		accepted, err := heartbeats.(*coalescer[uint64]).do(ctx, func() (uint64, error) { return s.sendHeartbeat(id) })
		if err == nil && accepted == term {
			return true
		}
	}
	return false
}

// sendHeartbeat returns the term in which a server accepts this one as its leader, or, after confirmPause, rpc.ErrNotLeader.
func (s *Store) sendHeartbeat(id raft.ServerID) (uint64, error) {
	if who, _ := s.leadership.elected(); s.leadsIn(who.term) {
		request := heartbeatRequest(who.term, s.self(), s.transport.EncodePeer(s.self(), s.transport.LocalAddr()))
		var response raft.AppendEntriesResponse
		if err := s.transport.AppendEntries(id, raft.ServerAddress(s.addressOf(id)), request, &response); err == nil && response.Success {
			return who.term, nil
		}
	}
	chans.Sleep(s.lifetime, confirmPause)
	return 0, rpc.ErrNotLeader
}

// leadsIn reports whether this server still leads in a term in which it was elected.
func (s *Store) leadsIn(term uint64) bool {
	return s.raft.State() == raft.Leader && s.raft.CurrentTerm() == term
}
