package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"skiff/store"
	"skiff/store/rpc"
)

const (
	// statusTimeout limits a request for a server's status.
	statusTimeout = time.Second
	// changeTimeout limits a change of the cluster's servers.
	changeTimeout = 10 * time.Second
)

// Server describes a server of the cluster, as seen by the server that was asked.
type Server = store.Server

// memberRequest names the server to add or to remove.
type memberRequest struct {
	ID      string `json:"id"`
	Address string `json:"address,omitempty"`
	// Empty reports whether it has no log, and so is not the server that had this name before.
	Empty bool `json:"empty,omitempty"`
	// Cluster is the identity of the cluster to change.
	Cluster string `json:"cluster"`
}

// statusRequest asks another server for its status.
type statusRequest struct {
	ID string `json:"id"`
	// Ledger is the requesting server's, nil if it has none.
	Ledger *ledger `json:"ledger,omitempty"`
}

// status is the response to a statusRequest.
type status struct {
	ID string `json:"id"`
	// Leader is the leader that the server knows, "" for none.
	Leader string `json:"leader,omitempty"`
	// Address is the leader's address.
	Address string `json:"address,omitempty"`
	// Member reports whether the requesting server belongs to the cluster.
	Member bool `json:"member"`
	// Recorded is the address under which it does. Earlier versions send none.
	Recorded string `json:"recorded,omitempty"`
	Applied  uint64 `json:"applied"`
	Witness  bool   `json:"witness,omitempty"`
	// Full reports whether the server's disk is full.
	Full bool `json:"full,omitempty"`
	// Sync is the median duration of an fdatasync of its log, 0 if unknown.
	Sync time.Duration `json:"sync,omitempty"`
	// Ledger is the server's, nil if it has none.
	Ledger *ledger `json:"ledger,omitempty"`
}

func (s *Store) handleStatus(body []byte) ([]byte, error) {
	var q statusRequest
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, fmt.Errorf("parse the status request: %w", err)
	}
	if s.IsServer(q.ID) {
		s.mergeLedger(q.Ledger)
	}
	_, leader := s.raft.LeaderWithID()
	return json.Marshal(status{
		ID: s.id.Node, Leader: string(leader), Address: s.addressOf(leader),
		Member: s.isMember(raft.ServerID(q.ID)), Recorded: s.addressOf(raft.ServerID(q.ID)), Applied: s.fsm.Applied(), Witness: s.cfg.Witness,
		Full: s.diskFull(), Sync: s.diskLatency.median(), Ledger: s.lineage.ledger.Load(),
	})
}

// IsServer reports whether the cluster has a server of that name, as far as this one knows.
func (s *Store) IsServer(id string) bool { return s.isMember(raft.ServerID(id)) }

func (s *Store) isMember(id raft.ServerID) bool {
	return slices.ContainsFunc(s.servers(), func(r raft.Server) bool { return r.ID == id })
}

// queryStatus asks the server at address for its status.
func (s *Store) queryStatus(ctx context.Context, address raft.ServerAddress) (status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	st, err := queryStatus(ctx, s.peers, string(address), statusRequest{ID: s.id.Node, Ledger: s.lineage.ledger.Load()})
	switch {
	case err == nil && s.IsServer(st.ID):
		s.mergeLedger(st.Ledger)
	case errors.Is(err, rpc.ErrClusterMismatch) && s.raft.LastIndex() > 0:
		s.meet(ctx, string(address))
	}
	return st, err
}

func queryStatus(ctx context.Context, n *rpc.Transport, address string, q statusRequest) (status, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return status{}, err
	}
	answer, err := n.Call(ctx, address, kindStatus, body)
	if err != nil {
		return status{}, err
	}
	var st status
	if err := json.Unmarshal(answer, &st); err != nil {
		return status{}, fmt.Errorf("status of %s: %w", address, err)
	}
	return st, nil
}

// statuses queries all other servers concurrently, and returns the responses.
func (s *Store) statuses(ctx context.Context) map[raft.ServerID]status {
	var mu sync.Mutex
	var foreign []raft.ServerID
	all := map[raft.ServerID]status{}
	var wg sync.WaitGroup
	for _, server := range s.servers() {
		if server.ID == s.self() {
			continue
		}
		wg.Go(func() {
			st, err := s.queryStatus(ctx, server.Address)
			mu.Lock()
			defer mu.Unlock()
			if err == nil && st.ID == string(server.ID) {
				all[server.ID] = st
			} else if errors.Is(err, rpc.ErrClusterMismatch) {
				foreign = append(foreign, server.ID)
			}
		})
	}
	wg.Wait()
	s.health.set(len(all), foreign)
	return all
}

// Servers returns the servers of the cluster in the order in which they joined, as seen by the
// leader, or by this server if there is none. It waits at most a second for unreachable servers.
func (s *Store) Servers(ctx context.Context) []Server {
	if who, _, err := s.leadership.state(); err == nil && !who.local && who.id != "" {
		ctx, cancel := context.WithTimeout(ctx, 2*statusTimeout)
		defer cancel()
		var list []Server
		if answer, err := s.call(ctx, who.id, kindServers, nil); err == nil && json.Unmarshal(answer, &list) == nil {
			return list
		}
	}
	return s.listServers(ctx)
}

// listServers returns the servers as seen by this one.
func (s *Store) listServers(ctx context.Context) []Server {
	all := map[raft.ServerID]status{}
	if s.peers != nil {
		all = s.statuses(ctx)
	}
	all[s.self()] = status{Applied: s.fsm.Applied(), Witness: s.cfg.Witness}
	_, leader := s.raft.LeaderWithID()
	superseded := s.Superseded()
	if superseded != nil {
		leader = ""
	}
	newest, witnesses := all[leader].Applied, s.witnesses()
	var list []Server
	for _, r := range s.servers() {
		st, answers := all[r.ID]
		if !answers {
			st.Witness = witnesses[r.ID]
		}
		one := Server{
			ID: string(r.ID), Address: string(r.Address), Voter: r.Suffrage == raft.Voter, Leader: r.ID == leader,
			Witness: st.Witness, Reachable: answers, Foreign: slices.Contains(s.health.foreignServers(), r.ID), LastSeen: s.health.seen(r.ID),
			Removed: r.ID == s.self() && s.removed.Load(),
		}
		if superseded != nil && r.ID == s.self() {
			one.Superseded = superseded.Error()
		}
		if answers {
			one.LastSeen = time.Now()
		}
		if answers && newest > st.Applied {
			one.Behind = newest - st.Applied
		}
		list = append(list, one)
	}
	return list
}

// Add adds the server id at address, host:port, to the cluster. The server receives the state, and
// becomes a voter when it has caught up, unless there are enough voters. If it already belongs to
// the cluster, Add changes its address. A server with an empty log is new: Add returns an error if
// another server with that name still answers at its own address. Any other one that does not belong
// to the cluster was removed, and the error is rpc.ErrRefused.
func (s *Store) Add(ctx context.Context, id, address string, empty bool) error {
	return s.changeMembership(ctx, kindAdd, memberRequest{ID: id, Address: address, Empty: empty, Cluster: s.id.Cluster})
}

// Remove removes the server id from the cluster. The error is rpc.ErrRefused if the remaining voters
// that answer are not a majority, or if only witnesses would remain.
func (s *Store) Remove(ctx context.Context, id string) error {
	return s.changeMembership(ctx, kindRemove, memberRequest{ID: id, Cluster: s.id.Cluster})
}

// changeMembership makes the leader add or remove a server.
func (s *Store) changeMembership(ctx context.Context, kind byte, m memberRequest) error {
	body := marshalMember(m)
	for t := (leaderRetry{}); ; {
		who, err := s.leader(ctx)
		if err != nil {
			return err
		}
		if who.local {
			_, err = s.handleRequest(ctx, kind, body)
		} else {
			_, err = s.call(ctx, who.id, kind, body)
		}
		// Repeating the change is harmless.
		if !errors.Is(err, rpc.ErrNotLeader) && !errors.Is(err, store.ErrUnknownOutcome) {
			return err
		}
		if err := s.waitToRetry(ctx, &t, who); err != nil {
			return err
		}
	}
}

func marshalMember(m memberRequest) []byte {
	body, err := json.Marshal(m)
	if err != nil {
		panic(err) // strings can be marshalled
	}
	return body
}

func (s *Store) parseMember(body []byte) (memberRequest, error) {
	var m memberRequest
	if err := json.Unmarshal(body, &m); err != nil {
		return m, fmt.Errorf("parse the membership change: %w", err)
	}
	if m.Cluster != s.id.Cluster {
		return m, fmt.Errorf("server %s belongs to cluster %s, this is cluster %s", m.ID, m.Cluster, s.id.Cluster)
	}
	return m, nil
}

// handleAdd implements Add on the leader.
func (s *Store) handleAdd(ctx context.Context, body []byte) error {
	m, err := s.parseMember(body)
	if err != nil {
		return err
	}
	servers := s.servers()
	i := slices.IndexFunc(servers, func(r raft.Server) bool { return string(r.ID) == m.ID })
	if i >= 0 {
		had := servers[i]
		switch {
		case !m.Empty && string(had.Address) == m.Address:
			return nil
		case m.Empty && string(had.Address) != m.Address:
			if st, err := s.queryStatus(ctx, had.Address); err == nil && st.ID == m.ID {
				return fmt.Errorf("the name %s is taken by the server at %s: choose another one", m.ID, had.Address)
			}
		}
		if m.Empty {
			// The new server does not know the votes of the old one.
			if err := s.removeServer(ctx, had.ID); err != nil {
				return proposeError(err)
			}
		}
	} else if !m.Empty {
		// It was removed, and has not noticed yet. With its vote, the others would soon wait for it.
		return rpc.Refusedf("server %s no longer belongs to the cluster: run `skiff rejoin server` on it", m.ID)
	}
	if m.Empty && (i >= 0 || s.wasLeftBehind(m.ID)) {
		if err := s.recordDeparture(ctx, m.ID); err != nil {
			return err
		}
	}
	id, address := raft.ServerID(m.ID), raft.ServerAddress(m.Address)
	if !m.Empty {
		address = s.markIfTaken(id, address)
	}
	add := func() raft.Future { return s.raft.AddNonvoter(id, address, 0, changeTimeout) } // a voter keeps its vote
	if err := s.await(ctx, add); err != nil {
		return proposeError(err)
	}
	s.health.wake()
	return nil
}

// handleRemove implements Remove on the leader.
func (s *Store) handleRemove(ctx context.Context, body []byte) error {
	m, err := s.parseMember(body)
	if err != nil {
		return err
	}
	if !s.isMember(raft.ServerID(m.ID)) {
		return s.recordDeparture(ctx, m.ID) // an earlier attempt may have ended before this
	}
	if err := s.checkRemoval(raft.ServerID(m.ID)); err != nil {
		return err
	}
	if m.ID == s.id.Node {
		// The next leader removes this one.
		if err := s.transferBetweenWrites(func() error { return s.await(ctx, s.raft.LeadershipTransfer) }); err != nil {
			return fmt.Errorf("transfer leadership: %w", err)
		}
		return rpc.ErrNotLeader
	}
	if err := s.removeServer(ctx, raft.ServerID(m.ID)); err != nil {
		return proposeError(err)
	}
	s.health.wake() // nodes are told the servers that are left
	return s.recordDeparture(ctx, m.ID)
}

func (s *Store) removeServer(ctx context.Context, id raft.ServerID) error {
	return s.await(ctx, func() raft.Future { return s.raft.RemoveServer(id, 0, changeTimeout) })
}

// checkRemoval returns an error if the cluster would not work without the server id.
func (s *Store) checkRemoval(id raft.ServerID) error {
	witnesses := s.witnesses()
	if !slices.ContainsFunc(s.servers(), func(r raft.Server) bool { return r.ID != id && !witnesses[r.ID] }) {
		return rpc.Refusedf("without server %s, the cluster would have no server that serves the API: add one first", id)
	}
	answering, silent := s.votersWithout(id)
	left := answering + len(silent)
	if left == 0 { // a retry may help
		return fmt.Errorf("without server %s, no server would vote: wait until another one has caught up", id)
	}
	if answering <= left/2 {
		return rpc.Refusedf("without server %s, only %d of %d voters would be reachable, which is not a quorum: start %s first, or remove it if it is lost for good", id, answering, left, strings.Join(silent, " or "))
	}
	return nil
}

// votersWithout returns how many voters answer, and the names of those that do not, without id.
func (s *Store) votersWithout(id raft.ServerID) (answering int, silent []string) {
	all := s.statuses(context.Background())
	for _, r := range s.servers() {
		if r.Suffrage != raft.Voter || r.ID == id {
			continue
		}
		if _, answers := all[r.ID]; answers || r.ID == s.self() {
			answering++
		} else {
			silent = append(silent, string(r.ID))
		}
	}
	return answering, silent
}

// handOver transfers leadership before this server stops, if the others have a majority without it.
func (s *Store) handOver() {
	who, _, _ := s.leadership.state()
	if !who.local || s.isSingleServer() {
		return
	}
	if answering, silent := s.votersWithout(s.self()); answering <= (answering+len(silent)+1)/2 {
		return
	}
	if err := s.transferBetweenWrites(func() error { return s.raft.LeadershipTransfer().Error() }); err != nil {
		s.log.Info("no other server could take over before this one stops", "err", err)
	}
}

// transferBetweenWrites lets the writes in progress finish, and refuses others while it transfers leadership. These are
// retried on the next leader, whereas the outcome of a write that raft holds during a transfer is unknown.
func (s *Store) transferBetweenWrites(transfer func() error) error {
	s.appendMu.Lock()
	defer s.appendMu.Unlock()
	return transfer()
}

// yieldLeadership transfers leadership if this server's disk is full, or much slower than
// another's.
func (s *Store) yieldLeadership(all map[raft.ServerID]status) {
	own := status{Full: s.diskFull(), Sync: s.diskLatency.median()}
	for _, server := range s.servers() {
		st, answers := all[server.ID]
		if !answers || server.Suffrage != raft.Voter || !betterDisk(own, st) {
			continue
		}
		s.log.Warn("transferring leadership to another server, because this server's disk is full or slow", "server", server.ID,
			"full", own.Full, "sync", own.Sync, "its", st.Sync)
		err := s.transferBetweenWrites(func() error { return s.raft.LeadershipTransferToServer(server.ID, server.Address).Error() })
		if err == nil {
			return
		}
		s.log.Warn("cannot transfer leadership, retrying", "server", server.ID, "err", err)
	}
}

// unavailable returns the error of requests that need a leader when there is none.
func (s *Store) unavailable() error {
	if err := s.Superseded(); err != nil {
		return err
	}
	if s.isSingleServer() {
		return store.ErrUnavailable
	}
	return &store.QuorumError{
		Reachable: 1 + s.health.reachableCount(), Servers: len(s.servers()), LeftBehind: s.removed.Load() || len(s.health.foreignServers()) > 0,
	}
}
