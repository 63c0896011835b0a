package cluster

import (
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// retryTransport is raft's transport, and resends entries as soon as a follower has recovered. Raft
// itself backs off for up to 10 s from a follower that does not answer, or whose disk is full.
// During that time, a recovered follower would neither catch up nor count towards a majority. So
// retryTransport hides the failure from raft: the request waits until the follower answers a
// heartbeat.
type retryTransport struct {
	transport
	// shouldWait reports whether this server should wait for another one, and returns a channel
	// that is closed when that may have changed.
	shouldWait func(raft.ServerID) (bool, <-chan struct{})

	mu sync.Mutex
	// outages are the outages of the servers that requests are waiting for.
	outages map[raft.ServerID]*outage

	// heartbeats is held while a heartbeat is handled, which happens outside of raft's main loop.
	// After closed is set, heartbeats are rejected.
	heartbeats sync.RWMutex
	closed     bool
}

// transport is the interface that raft requires of a transport.
type transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// outage is a period during which a server does not answer.
type outage struct {
	// over is closed when the server answers again, at address.
	over    chan struct{}
	address raft.ServerAddress
}

const (
	// recheckInterval is how often shouldWait is called during an outage.
	recheckInterval = 10 * time.Second
	// storeRetryInterval is how often entries are sent again to a follower that cannot store them.
	storeRetryInterval = 500 * time.Millisecond
)

func (r *retryTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) error {
	for {
		*answer = raft.AppendEntriesResponse{}
		err := r.transport.AppendEntries(id, to, args, answer)
		switch {
		case isHeartbeat(args):
			if err == nil {
				r.heartbeatAnswered(id, to)
			}
			return err
		case err == nil && !storeFailed(args, answer):
			return nil
		case err == nil:
			time.Sleep(storeRetryInterval)
		}
		at, ok := r.waitForHeartbeat(id)
		if !ok {
			return err
		}
		to = at
	}
}

func (r *retryTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, answer *raft.InstallSnapshotResponse, data io.Reader) error {
	err := r.transport.InstallSnapshot(id, to, args, answer, data)
	if err != nil {
		r.waitForHeartbeat(id) // raft then sends it again, from the start
	}
	return err
}

// SetHeartbeatHandler implements raft.Transport.
func (r *retryTransport) SetHeartbeatHandler(answer func(raft.RPC)) {
	r.transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		r.heartbeats.RLock()
		defer r.heartbeats.RUnlock()
		if r.closed {
			rpc.Respond(nil, raft.ErrTransportShutdown)
			return
		}
		answer(rpc)
	})
}

// Close implements raft.WithClose. It waits for heartbeats that are being handled, because they may
// write a new term to the stable store, which is closed next.
func (r *retryTransport) Close() error {
	r.heartbeats.Lock()
	r.closed = true
	r.heartbeats.Unlock()
	return r.transport.Close()
}

func (r *retryTransport) heartbeatAnswered(id raft.ServerID, at raft.ServerAddress) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a := r.outages[id]; a != nil {
		a.address = at
		close(a.over)
		delete(r.outages, id)
	}
}

// waitForHeartbeat returns a server's address once it has answered a heartbeat, or false when there is no
// reason to wait any longer.
func (r *retryTransport) waitForHeartbeat(id raft.ServerID) (raft.ServerAddress, bool) {
	r.mu.Lock()
	away := r.outages[id]
	if away == nil {
		away = &outage{over: make(chan struct{})}
		r.outages[id] = away
	}
	r.mu.Unlock()
	for {
		worthwhile, changed := r.shouldWait(id)
		if !worthwhile {
			return "", false
		}
		select {
		case <-away.over:
			return away.address, true
		case <-changed:
		case <-time.After(recheckInterval):
		}
	}
}

// isFollower reports whether this server leads the other one, and returns a channel that is closed when
// that may have changed.
func (s *Store) isFollower(id raft.ServerID) (bool, <-chan struct{}) {
	who, changed, err := s.leadership.state()
	return err == nil && who.local && slices.ContainsFunc(s.servers(), func(one raft.Server) bool { return one.ID == id }), changed
}
