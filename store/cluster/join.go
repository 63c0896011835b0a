package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/hashicorp/raft"

	"skiff/store"
)

// confirmJoined records that this server has received the log, which must not be empty from then
// on. It reports whether that is done.
func (s *Store) confirmJoined() bool {
	if !s.id.Joining {
		return true
	}
	if s.raft.LastIndex() == 0 {
		return false
	}
	id := *s.id
	id.Joining = false
	if err := id.write(s.path(identityName)); err != nil {
		s.log.Warn("cannot save that this server has joined, retrying", "err", err)
		return false
	}
	s.id.Joining = false
	return true
}

// announceAddress sends this server's address to the leader if the cluster has a different one. It reports
// whether that is done.
func (s *Store) announceAddress(ctx context.Context) bool {
	address := s.address()
	if known := raft.ServerAddress(s.addressOf(s.self())); !s.health.unannounced && (known == "" || known == address) {
		return true
	}
	s.log.Info("this server has a new address, telling the others", "address", address)
	asking, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	err := s.Add(asking, s.id.Node, string(address), false)
	if s.health.unannounced = err != nil; err != nil && ctx.Err() == nil {
		s.log.Warn("cannot tell the others this server's address, retrying", "address", address, "err", err)
	}
	return err == nil
}

// join asks one seed after the other to add this server to their cluster, until one does.
func (s *Store) join(ctx context.Context) {
	for _, seed := range s.cfg.Seeds {
		st, err := s.queryStatus(ctx, raft.ServerAddress(seed))
		if err == nil && st.Leader == "" {
			continue // it may be this server, at the address that it had before
		}
		if err == nil {
			err = s.register(ctx, st)
		}
		if err == nil {
			return
		}
		if time.Since(s.health.lastWarned) > warnInterval {
			s.health.lastWarned = time.Now()
			s.log.Warn("cannot join the cluster yet, retrying", "server", seed, "err", err)
		}
	}
}

// findLeader asks the other servers for a leader. The leader may know this server by a former
// address, or may have removed it.
func (s *Store) findLeader(ctx context.Context) {
	if len(s.servers()) == 0 {
		s.join(ctx)
		return
	}
	all := s.statuses(ctx)
	if s.Superseded() != nil {
		return
	}
	if s.health.replaced() {
		s.reportRemoved()
		return
	}
	for _, st := range all {
		if st.Leader == "" || st.Leader == s.id.Node {
			continue
		}
		if !st.Member {
			s.reportRemoved()
			return
		}
		// This server's own log may end with a change of its address that was never committed.
		if known := cmp.Or(st.Recorded, s.addressOf(s.self())); known != "" && known != string(s.address()) {
			if err := s.register(ctx, st); err != nil {
				s.log.Debug("cannot tell the leader this server's address", "leader", st.Leader, "err", err)
			}
		}
		return
	}
}

// register sends this server's address to the leader that st names.
func (s *Store) register(ctx context.Context, st status) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	answer, err := s.peers.Call(ctx, st.Address, kindAdd, marshalMember(memberRequest{
		ID: s.id.Node, Address: string(s.address()), Cluster: s.id.Cluster, Empty: s.id.Joining && s.raft.LastIndex() == 0,
	}))
	var l *ledger
	if err == nil && json.Unmarshal(answer, &l) == nil { // earlier versions send none
		s.mergeLedger(l)
	}
	return err
}

// reportRemoved logs, once, that this server no longer belongs to the cluster.
func (s *Store) reportRemoved() {
	if s.removed.CompareAndSwap(false, true) {
		s.log.Error("this server no longer belongs to the cluster: it was removed, or the others were recovered or restored; " + store.RejoinAdvice(""))
	}
}
