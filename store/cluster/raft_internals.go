package cluster

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// This file contains all code that relies on undocumented behavior of hashicorp/raft. Each part
// names its assumptions and where they are implemented in raft v1.7.3, and has a test in
// raft_internals_test.go. If a test fails after an upgrade, look there.

// firstEntry is the log's first entry in a new cluster. raft.BootstrapCluster would write the same
// entry (api.go), but needs a stable store and a transport.
func firstEntry(configuration raft.Configuration) *raft.Log {
	return &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(configuration)}
}

// barrier waits until all earlier entries are applied, and returns the index of its own entry.
//
// The future of a barrier is that of a log entry (Barrier in api.go). Barriers and the first entry of a term are the
// only ones that the state machine does not get (runFSM in fsm.go). TestReadAfterElection depends on both.
func (s *Store) barrier() (uint64, error) {
	future := s.raft.Barrier(0).(raft.IndexFuture)
	if err := future.Error(); err != nil {
		return 0, err
	}
	return future.Index(), nil
}

// stateSnapshots is a raft.SnapshotStore whose newest snapshot, when raft starts, is the state
// file. Raft then neither reads nor applies the log up to there, which would take most of a
// start.
//
// With NoSnapshotRestoreOnStart, raft.NewRaft lists the snapshots once, and takes index, term and
// configuration of the newest one without opening it (restoreSnapshot in api.go). The state file
// cannot be opened as a snapshot, so it is not listed again: later, raft wants a snapshot in order
// to send it (sendLatestSnapshot in replication.go).
type stateSnapshots struct {
	raft.SnapshotStore
	state  raft.SnapshotMeta
	listed atomic.Bool
}

// List implements raft.SnapshotStore.
func (s *stateSnapshots) List() ([]*raft.SnapshotMeta, error) {
	if s.listed.CompareAndSwap(false, true) {
		return []*raft.SnapshotMeta{&s.state}, nil
	}
	return s.SnapshotStore.List()
}

// isHeartbeat reports whether a request is a heartbeat. raft.NetworkTransport makes the same
// check to answer those outside of raft's main loop, which may be waiting for the disk
// (handleCommand in net_transport.go).
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// storeFailed reports whether a follower accepted the entries but could not store them. A follower
// that lacks earlier entries sets NoRetryBackoff, and one that knows a later leader responds with
// its term (appendEntries in raft.go).
func storeFailed(request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) bool {
	return !response.Success && !response.NoRetryBackoff && response.Term <= request.Term
}

// responder returns the server that has sent a response. Only those to requests for entries and votes name it (appendEntries,
// requestVote and requestPreVote in raft.go).
func responder(response raft.WithRPCHeader) raft.ServerID {
	return raft.ServerID(response.GetRPCHeader().ID)
}

// closingPipeline is a raft.AppendPipeline that closes itself when a request fails, or another server than follower answers.
//
// Raft stops reading responses at the first failure, but may send further requests before its sender notices that. The
// sender then waits for room in the pipeline for ever: the follower gets heartbeats but no entries, and raft cannot shut
// down (pipelineReplicate and pipelineDecode in replication.go).
type closingPipeline struct {
	raft.AppendPipeline
	follower  raft.ServerID
	responses chan raft.AppendFuture
	stopped   <-chan struct{}
	stop      context.CancelFunc
}

func closeOnFailure(inner raft.AppendPipeline, follower raft.ServerID) raft.AppendPipeline {
	ctx, stop := context.WithCancel(context.Background())
	p := &closingPipeline{inner, follower, make(chan raft.AppendFuture), ctx.Done(), stop}
	go func() {
		for p.relay(ctx) {
		}
		_ = p.Close() // raft's pipelines return no error
	}()
	return p
}

// relay passes one response to raft, and reports whether raft will read another.
func (p *closingPipeline) relay(ctx context.Context) bool {
	select {
	case f := <-p.AppendPipeline.Consumer():
		if responder(f.Response()) != p.follower {
			f.Response().Success = false
		}
		select {
		case p.responses <- f:
			return f.Response().Success
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
	return false
}

// AppendEntries reports a request that cannot be sent like one whose response cannot be read. Raft would log an error
// with the follower's address, which it reads without the lock, and the entry that changes this address is often the
// first one to find the old connection broken (pipelineSend in replication.go).
func (p *closingPipeline) AppendEntries(request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	f, err := p.AppendPipeline.AppendEntries(request, response)
	if err == nil {
		return f, nil
	}
	f = unsent{request, err}
	select {
	case p.responses <- f:
	case <-p.stopped:
	}
	return f, p.Close()
}

// unsent is the raft.AppendFuture of a request that could not be sent.
type unsent struct {
	request *raft.AppendEntriesRequest
	err     error
}

func (u unsent) Error() error                          { return u.err }
func (u unsent) Start() time.Time                      { return time.Now() }
func (u unsent) Request() *raft.AppendEntriesRequest   { return u.request }
func (u unsent) Response() *raft.AppendEntriesResponse { return &raft.AppendEntriesResponse{} }

// Consumer implements raft.AppendPipeline.
func (p *closingPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline.
func (p *closingPipeline) Close() error {
	p.stop()
	return p.AppendPipeline.Close()
}

// heartbeatRequest returns a heartbeat like raft's own. A server accepts it unless it knows a later term (heartbeat in
// replication.go, appendEntries in raft.go).
func heartbeatRequest(term uint64, leader raft.ServerID, address []byte) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader), Addr: address,
		Term: term, Leader: address,
	}
}

// commitRequest returns the message that raft's leader sends when it has no new entries, with last,
// the last committed entry, as the previous entry. A follower that has this entry also has the
// leader's entries before it, and applies them. Other followers reject the request (appendEntries
// in raft.go).
func commitRequest(term uint64, last *raft.Log, leader raft.ServerID, address []byte) *raft.AppendEntriesRequest {
	r := heartbeatRequest(term, leader, address)
	r.PrevLogEntry, r.PrevLogTerm, r.LeaderCommitIndex = last.Index, last.Term, last.Index
	return r
}

// checkLeaderNow makes raft check immediately whether it has heard from a leader in time. Raft
// itself checks at random times, up to two timeouts late. This is also how a single server elects
// itself when it starts.
//
// A follower checks when its heartbeat timeout becomes shorter (ReloadConfig in api.go, runFollower in
// raft.go).
func (s *Store) checkLeaderNow() {
	for _, timeout := range []time.Duration{heartbeatTimeout + 1, heartbeatTimeout} {
		if err := s.reconfigure(func(rc *raft.ReloadableConfig) { rc.HeartbeatTimeout = timeout }); err != nil {
			s.log.Warn("cannot speed up the election", "err", err)
		}
	}
}

// setHeartbeatInterval makes a leader send heartbeats less often than raft would for its followers'
// timeout, with intervals of at most half of it. TCP resends a lost heartbeat after 200 ms, which
// is still in time.
//
// A leader sends a heartbeat every 10 to 20 % of its own heartbeat timeout (heartbeat in
// replication.go).
func (s *Store) setHeartbeatInterval(leads bool) {
	err := s.reconfigure(func(rc *raft.ReloadableConfig) {
		rc.HeartbeatTimeout, rc.ElectionTimeout = heartbeatTimeout, electionTimeout
		if leads {
			rc.HeartbeatTimeout, rc.ElectionTimeout = heartbeatTimeout*5/2, electionTimeout*5/2
		}
	})
	if err != nil {
		s.log.Warn("cannot change how often heartbeats are sent", "err", err)
	}
}

// await makes a request of raft, and waits for the result until ctx ends or the store is closed. It is for the
// goroutines that Close does not wait for before it shuts raft down.
//
// Raft never answers what is still in one of its buffered channels at that time, and its main loop answers nothing
// while it waits for the disk (initiateLeadershipTransfer and dispatchLogs in raft.go).
func (s *Store) await(ctx context.Context, request func() raft.Future) error {
	select {
	case <-s.closing:
		return raft.ErrRaftShutdown
	default:
	}
	result := make(chan error, 1)
	go func() { result <- request().Error() }()
	select {
	case err := <-result:
		return err
	case <-s.closing:
		return raft.ErrRaftShutdown
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// routineMessages are prefixes of raft's messages that are only logged at the debug level. They
// belong to every start or join, or are repeated many times a second while a server does not
// answer, which the store itself logs once (see manageVoters).
var routineMessages = []string{
	"heartbeat timeout reached, ", "no known peers, aborting election", "new leader elected, stepping down",
	"clearing log suffix", "skipping application of old log",
	"failed to get previous log", "appendEntries rejected, sending older logs", "rejecting ",
	"failed to contact", "failed to appendEntries to", "failed to heartbeat to", "failed to pipeline appendEntries",
	"peer has newer term", "failed to flush response", "failed to make ", "failed to decode incoming command", "failed to send snapshot to",
	"Election timeout reached, restarting election", "unable to get address for server",
}

// Log messages of raft that depend on their error.
const (
	messageAccept       = "failed to accept connection"
	messageFollowerDisk = "failed to append to logs"
	messageLeaderDisk   = "failed to commit logs"
)

func isRoutine(message string) bool {
	return slices.ContainsFunc(routineMessages, func(known string) bool { return strings.HasPrefix(message, known) })
}
