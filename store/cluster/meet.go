package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"skiff/store/rpc"
)

const (
	// meetTimeout is longer than connecting may take, so that the error tells whether anything was there.
	meetTimeout = 5 * time.Second
	// The pause between searches for other branches grows from the first value to the second within half an
	// hour, because most former servers never return.
	firstSearchPause, lastSearchPause = 2 * time.Second, 30 * time.Second
)

// introduction is what servers of different branches tell each other, in a request and in its response.
type introduction struct {
	Branch branch `json:"branch"`
	// Active reports whether the branch has a leader and takes writes.
	Active bool `json:"active,omitempty"`
	// Disowns is the receiver's branch, if the sender has removed the server that it was recovered from.
	Disowns string `json:"disowns,omitempty"`
	// Elsewhere are the addresses of the branch that has superseded the sender's.
	Elsewhere []string `json:"elsewhere,omitempty"`
}

// introduce sends an introduction to the server at address, and returns that server's.
func introduce(ctx context.Context, n *rpc.Transport, address string, own introduction) (introduction, error) {
	ctx, cancel := context.WithTimeout(ctx, meetTimeout)
	defer cancel()
	body, err := json.Marshal(own)
	if err != nil {
		return introduction{}, err
	}
	answer, err := n.Call(ctx, address, kindMeet, body)
	if err != nil {
		return introduction{}, err
	}
	return parseIntroduction(answer)
}

func parseIntroduction(body []byte) (introduction, error) {
	var in introduction
	err := json.Unmarshal(body, &in)
	if err == nil && in.Branch.ID == "" {
		err = errors.New("it names no cluster")
	}
	if err != nil {
		return introduction{}, fmt.Errorf("parse a server's introduction: %w", err)
	}
	return in, nil
}

// learn records what a server of another branch has said about itself.
func (l *ledger) learn(in introduction) {
	l.Own.Disowned = l.Own.Disowned || in.Disowns == l.Own.ID
	known := l.rival(in.Branch.ID)
	if known != nil {
		known.Servers = head(in.Branch.Servers, maxFormer)
	}
	if known != nil || in.Active {
		l.addRival(in.Branch)
	}
	for _, address := range slices.Concat(in.Branch.Servers, in.Elsewhere) {
		l.addFormer(peer{Address: address})
	}
}

// introduction returns this server's.
func (s *Store) introduction() introduction {
	l := s.currentLedger()
	_, leader := s.raft.LeaderWithID()
	in := introduction{Branch: l.Own, Active: leader != ""}
	if w := l.winner(); w != nil {
		in.Active, in.Elsewhere = false, w.Servers
	}
	witnesses, foreign := s.witnesses(), s.health.foreignServers()
	for _, r := range s.servers() {
		if r.ID == s.self() {
			r.Address = s.address() // the configuration of a superseded branch cannot follow a change
		}
		switch {
		case witnesses[r.ID] || slices.Contains(foreign, r.ID):
		case r.ID == leader: // advice names the first one, which should be one that runs
			in.Branch.Servers = slices.Insert(in.Branch.Servers, 0, string(r.Address))
		default:
			in.Branch.Servers = append(in.Branch.Servers, string(r.Address))
		}
	}
	in.Branch.Size = max(in.Branch.Size, len(s.servers()))
	return in
}

// receive records the introduction of another server, and returns the reply.
func (s *Store) receive(in introduction) introduction {
	if in.Branch.ID == s.id.Cluster {
		return s.introduction()
	}
	was, disowned := s.Superseded(), false
	l := s.updateLedger(func(l *ledger) {
		disowned = s.disowns(l, in.Branch)
		in.Branch.Disowned = in.Branch.Disowned || disowned
		l.learn(in)
	})
	if was == nil && s.Superseded() != nil {
		s.health.wake() // to tell the other servers
	}
	reply := s.introduction()
	if disowned {
		reply.Disowns = in.Branch.ID
	}
	if reply.Active && len(in.Branch.Servers) > 0 && compareRank(l.Own, in.Branch) > 0 {
		if _, done := s.lineage.reported.LoadOrStore(in.Branch.ID, true); !done {
			others := slices.DeleteFunc(slices.Clone(in.Branch.Servers), func(a string) bool { return a == string(s.address()) })
			s.log.Warn("another half of this cluster answers, and gives way to this one: run `skiff status` on its servers", "servers", others)
		}
	}
	return reply
}

// handleForeign answers the requests of servers of other branches. It is an rpc.Handler.
func (s *Store) handleForeign(_ context.Context, kind byte, body []byte) ([]byte, error) {
	if kind != kindMeet {
		return nil, rpc.ErrClusterMismatch
	}
	if s.raft.LastIndex() == 0 {
		return nil, errors.New("this server is still joining its cluster")
	}
	in, err := parseIntroduction(body)
	if err != nil {
		return nil, err
	}
	return json.Marshal(s.receive(in))
}

// meet exchanges introductions with the server at address, if there is one.
func (s *Store) meet(ctx context.Context, address string) {
	in, err := introduce(ctx, s.peers, address, s.introduction())
	if err == nil {
		if reply := s.receive(in); reply.Disowns != "" && !in.Branch.Disowned {
			_, err = introduce(ctx, s.peers, address, reply)
		}
	}
	if err != nil {
		s.log.Debug("no other half of the cluster answers", "address", address, "err", err)
	}
}

// formerAddresses returns the addresses where other branches may run, except for those of this cluster's servers,
// which are asked for their status anyway.
func (s *Store) formerAddresses() (list []string) {
	if s.peers == nil {
		return nil
	}
	servers := s.servers()
	for _, p := range s.currentLedger().Former {
		member := slices.ContainsFunc(servers, func(r raft.Server) bool { return string(r.Address) == p.Address })
		if !member && p.Address != string(s.address()) && !slices.Contains(list, p.Address) {
			list = append(list, p.Address)
		}
	}
	return list
}

// each calls f for all addresses concurrently.
func each(addresses []string, f func(address string)) {
	var wg sync.WaitGroup
	for _, address := range addresses {
		wg.Go(func() { f(address) })
	}
	wg.Wait()
}

// searchBranches looks for other branches until the store is closed, or all former servers have rejoined.
func (s *Store) searchBranches() {
	for begin := time.Now(); ; {
		s.lineage.mu.Lock()
		addresses := s.formerAddresses()
		s.lineage.searching = len(addresses) > 0
		s.lineage.mu.Unlock()
		if len(addresses) == 0 {
			return
		}
		each(addresses, func(address string) {
			s.meet(s.lifetime, address)
			// After a partition, TCP would take minutes to use an old connection again.
			s.peers.Disconnect(address)
		})
		select {
		case <-s.closing:
			return
		case <-time.After(min(max(time.Since(begin)/60, firstSearchPause), lastSearchPause)):
		}
	}
}

// placeRestored determines the rank of a branch that starts from a backup, before it takes writes or answers others.
// The backup does not know what has happened since. And a copy on another box, which may be a trial, must not stop a
// cluster that works.
func (s *Store) placeRestored() {
	var mu sync.Mutex
	var met []introduction
	each(s.formerAddresses(), func(address string) {
		in, err := introduce(s.lifetime, s.peers, address, introduction{Branch: s.currentLedger().Own})
		if err != nil && !isSilence(err) {
			in, err = introduce(s.lifetime, s.peers, address, introduction{Branch: s.currentLedger().Own})
		}
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			met = append(met, in)
		}
	})
	s.updateLedger(func(l *ledger) {
		for _, in := range met {
			l.outrank(&ledger{Own: in.Branch})
			l.Own.Disowned = l.Own.Disowned || in.Active && !l.InPlace
		}
		if l.Own.Disowned {
			l.Own.Generation = -1 // below a running cluster that is disowned itself
			s.log.Warn("the cluster that the backup was taken from is still running on other boxes, and takes precedence over this copy")
		}
		for _, in := range met {
			l.learn(in)
		}
		l.Restored, l.InPlace = false, false
	})
}
