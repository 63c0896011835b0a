package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"skiff/internal/chans"
)

// commitBroadcaster decides when to send the commit index to the followers. Raft itself only sends
// it with the next entry, or after commitTimeout, which would delay watches, reads and forwarded
// writes on followers.
type commitBroadcaster struct {
	// commits signals that something was committed since the last message, urgent that a client of
	// a follower is waiting for it.
	commits, urgent chan struct{}
}

// broadcastDelay is how long to wait for another entry to carry the commit index, unless a client
// is waiting.
const broadcastDelay = 3 * time.Millisecond

func (c *commitBroadcaster) init() {
	c.commits, c.urgent = make(chan struct{}, 1), make(chan struct{}, 1)
}

func (c *commitBroadcaster) notify() { chans.Notify(c.commits) }

func (c *commitBroadcaster) notifyNow() { chans.Notify(c.urgent) }

// wait returns true when it is time for a message, and false when ctx ends.
func (c *commitBroadcaster) wait(ctx context.Context, committed func() uint64) bool {
	for {
		select {
		case <-ctx.Done():
			return false
		case <-c.urgent:
			return true
		case <-c.commits:
		}
		index := committed()
		select {
		case <-ctx.Done():
			return false
		case <-c.urgent:
			return true
		case <-time.After(broadcastDelay):
		}
		if committed() == index {
			return true
		}
	}
}

// broadcastState is the state of the messages to one follower.
type broadcastState struct {
	// inFlight is set while a message is in flight, pending if another one has to follow.
	inFlight, pending atomic.Bool
}

// broadcastCommits sends the commit index to the followers until ctx ends.
func (s *Store) broadcastCommits(ctx context.Context) {
	states := map[raft.ServerID]*broadcastState{}
	for s.broadcaster.wait(ctx, s.raft.CommitIndex) {
		request := s.commitRequest()
		if request == nil {
			continue
		}
		for _, server := range s.servers() {
			if server.ID == s.self() {
				continue
			}
			if states[server.ID] == nil {
				states[server.ID] = &broadcastState{}
			}
			s.sendCommitIndex(ctx, server, request, states[server.ID])
		}
	}
}

// sendCommitIndex sends the request to one server, or makes it pending if the server has not
// answered the last one yet.
func (s *Store) sendCommitIndex(ctx context.Context, server raft.Server, request *raft.AppendEntriesRequest, state *broadcastState) {
	state.pending.Store(true)
	if state.inFlight.Swap(true) {
		return
	}
	state.pending.Store(false)
	s.broadcasts.Go(func() {
		s.retryCommitIndex(ctx, server, request)
		state.inFlight.Store(false)
		if state.pending.Load() {
			s.broadcaster.notify()
		}
	})
}

// retryCommitIndex repeats the request until the server has the committed entry, which is sent on
// another connection and may arrive later. After commitTimeout, raft sends the commit index itself.
func (s *Store) retryCommitIndex(ctx context.Context, server raft.Server, request *raft.AppendEntriesRequest) {
	for pause := broadcastDelay; pause < commitTimeout; pause *= 2 {
		var response raft.AppendEntriesResponse
		err := s.transport.AppendEntries(server.ID, server.Address, request, &response)
		if err != nil || response.Success || response.Term > request.Term {
			return
		}
		if !chans.Sleep(ctx, pause) {
			return
		}
	}
}

// commitRequest returns a request that tells followers which entry was committed last. It returns
// nil if more entries are being sent, because they carry the commit index as well.
func (s *Store) commitRequest() *raft.AppendEntriesRequest {
	term, index := s.raft.CurrentTerm(), s.raft.CommitIndex()
	if s.raft.State() != raft.Leader || s.raft.LastIndex() > index {
		return nil
	}
	var last raft.Log
	if err := s.raftLog.GetLog(index, &last); err != nil {
		return nil // a snapshot has replaced it
	}
	return commitRequest(term, &last, s.self(), s.transport.EncodePeer(s.self(), s.transport.LocalAddr()))
}
