package cluster

import (
	"context"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"skiff/store"
	"skiff/store/mvcc"
)

// lineage holds the ledger of a running server.
type lineage struct {
	// ledger is nil until there is something to record. A stored value is never changed.
	ledger     atomic.Pointer[ledger]
	superseded atomic.Pointer[store.SupersededError]

	// mu is held to replace the ledger.
	mu sync.Mutex
	// unsaved is set while the file lacks a change.
	unsaved bool
	// searching is set while searchBranches runs, which searches counts. After closed, it is not started.
	searching, closed bool
	searches          sync.WaitGroup
	// reported are the branches that this server has logged as superseded by its own.
	reported sync.Map
}

// close waits for the search, whose context must have ended.
func (l *lineage) close() {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.searches.Wait()
}

// Superseded returns why this server takes no writes, nil if no other half of the cluster has superseded its own.
func (s *Store) Superseded() *store.SupersededError { return s.lineage.superseded.Load() }

// Generation is higher than that of the clusters from which this one was recovered or restored, and 0 if there are none.
func (s *Store) Generation() int64 {
	if l := s.lineage.ledger.Load(); l != nil {
		return l.Own.Generation
	}
	return s.Revision() / seedAdvance
}

// currentLedger returns a copy of the ledger.
func (s *Store) currentLedger() *ledger {
	if l := s.lineage.ledger.Load(); l != nil {
		return l.clone()
	}
	return newLedger(s.id.Cluster, s.Revision())
}

// updateLedger changes the ledger, saves it, and stops or allows writes accordingly.
func (s *Store) updateLedger(change func(*ledger)) *ledger {
	s.lineage.mu.Lock()
	defer s.lineage.mu.Unlock()
	l := s.currentLedger()
	l.Own.Size = max(l.Own.Size, len(s.servers()))
	change(l)
	for i := range l.Rivals {
		l.Rivals[i].Disowned = l.Rivals[i].Disowned || s.disowns(l, l.Rivals[i])
	}
	changed := !reflect.DeepEqual(l, s.lineage.ledger.Swap(l))
	if changed || s.lineage.unsaved {
		err := l.write(s.cfg.Dir)
		if err != nil && !s.lineage.unsaved {
			s.log.Warn("cannot save what this server knows of other halves of the cluster, retrying", "err", err)
		}
		s.lineage.unsaved = err != nil
	}
	s.setSuperseded(l.superseded())
	if !s.lineage.searching && !s.lineage.closed && !l.Restored && len(s.formerAddresses()) > 0 {
		s.lineage.searching = true
		s.lineage.searches.Go(s.searchBranches)
	}
	return l
}

func (s *Store) setSuperseded(now *store.SupersededError) {
	was := s.lineage.superseded.Swap(now)
	s.leadership.suspend(now != nil)
	switch {
	case now != nil && (was == nil || was.By != now.By):
		s.log.Error(now.Error())
	case now == nil && was != nil:
		s.log.Warn("this server accepts writes again, because the other half of the cluster has given way")
	}
}

// mergeLedger adds what another server of this cluster knows. other may be nil.
func (s *Store) mergeLedger(other *ledger) {
	if other != nil && other.Own.ID == s.id.Cluster {
		s.updateLedger(func(l *ledger) { l.merge(other) })
	}
}

// disowns reports whether b was recovered from the disk of a server that this cluster has removed or replaced.
func (s *Store) disowns(l *ledger, b branch) bool {
	for _, f := range b.Forks {
		shared := slices.ContainsFunc(l.Own.Forks, func(own fork) bool { return own.Branch == f.Branch })
		if shared || f.Founder == "" {
			return false
		}
		// Earlier versions did not count departures. Only the leader is sure to know all members.
		gone := f.Parent == s.id.Cluster && s.raft.State() == raft.Leader && !s.IsServer(f.Founder)
		if gone || departuresIn(s.fsm.State(), f.Founder) > f.Departures {
			return true
		}
	}
	return false
}

// departuresPrefix is followed by the name of a server. The value counts how often a server of that name was removed
// or replaced. A disk with a lower count than the cluster's is that of a server that has left.
const departuresPrefix = "skiff.internal/departures/"

func departuresIn(state *mvcc.State, name string) int {
	item, _, _ := state.Get(departuresPrefix+name, 0)
	count, _ := strconv.Atoi(string(item.Value)) // 0 if there is none
	return count
}

// recordDeparture must be called when the server no longer receives the log. Calling it twice does no harm.
func (s *Store) recordDeparture(ctx context.Context, name string) error {
	count := strconv.Itoa(departuresIn(s.fsm.State(), name) + 1)
	_, err := s.Txn(store.WithReserve(ctx), store.Op{Key: departuresPrefix + name, Value: []byte(count), Expect: store.AnyRevision})
	return err
}

// wasLeftBehind reports whether a recovery or restore has dropped a server of that name.
func (s *Store) wasLeftBehind(name string) bool {
	return slices.ContainsFunc(s.currentLedger().Former, func(p peer) bool { return p.ID == name })
}

func peersOf(servers []raft.Server) (list []peer) {
	for _, r := range servers {
		list = append(list, peer{string(r.ID), string(r.Address)})
	}
	return list
}
