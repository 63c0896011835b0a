package cluster

import (
	"cmp"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// identityTransport only accepts an answer from the server that was asked. Raft credits it to that server whoever has its
// address now, so after DHCP has given the address to another one, a minority could elect a leader or commit an entry.
type identityTransport struct {
	transport

	mu sync.Mutex
	// recorded has the addresses in raft's configuration. One in moved is used instead for as long as its server answers
	// there, because the servers need a quorum to record their new addresses.
	recorded, moved map[raft.ServerID]raft.ServerAddress
}

func checkIdentities(inner transport) transport {
	return &identityTransport{transport: inner, recorded: map[raft.ServerID]raft.ServerAddress{}, moved: map[raft.ServerID]raft.ServerAddress{}}
}

// locate returns the address for the next request to a server.
func (t *identityTransport) locate(id raft.ServerID, recorded raft.ServerAddress) raft.ServerAddress {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recorded[id] = withoutMark(recorded)
	return cmp.Or(t.moved[id], t.recorded[id])
}

// missed notes that a server has not answered at an address. other is the one that has, "" for none.
func (t *identityTransport) missed(id, other raft.ServerID, at raft.ServerAddress) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch t.moved[id] {
	case at:
		delete(t.moved, id)
	case "":
		t.moved[id] = t.recorded[other] // the two may have swapped
	}
	if other != "" {
		t.moved[other] = at
	}
}

// ask sends a request to a server. It returns an error if another one answers.
func ask[Request any, Response raft.WithRPCHeader](t *identityTransport, send func(raft.ServerID, raft.ServerAddress, Request, Response) error,
	id raft.ServerID, to raft.ServerAddress, request Request, response Response,
) error {
	to = t.locate(id, to)
	if err := send(id, to, request, response); err != nil {
		t.missed(id, "", to)
		return err
	}
	if other := responder(response); other != id {
		t.missed(id, other, to)
		return fmt.Errorf("server %s answers at %s, instead of %s", other, to, id)
	}
	return nil
}

func (t *identityTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) error {
	return ask(t, t.transport.AppendEntries, id, to, args, answer)
}

func (t *identityTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, answer *raft.RequestPreVoteResponse) error {
	return ask(t, t.transport.RequestPreVote, id, to, args, answer)
}

func (t *identityTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, answer *raft.RequestVoteResponse) error {
	return ask(t, t.transport.RequestVote, id, to, args, answer)
}

func (t *identityTransport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.transport.AppendEntriesPipeline(id, t.locate(id, to))
	if err != nil {
		return nil, err
	}
	return closeOnFailure(p, id), nil
}

// InstallSnapshot first sends a heartbeat to find out who answers, because a snapshot replaces the receiver's state.
func (t *identityTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, answer *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.AppendEntries(id, to, heartbeatRequest(args.Term, raft.ServerID(args.ID), args.Leader), &raft.AppendEntriesResponse{}); err != nil {
		return err
	}
	return t.transport.InstallSnapshot(id, t.locate(id, to), args, answer, data)
}

func (t *identityTransport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, answer *raft.TimeoutNowResponse) error {
	return t.transport.TimeoutNow(id, t.locate(id, to), args, answer)
}
