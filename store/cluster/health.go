package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"skiff/internal/chans"
)

const (
	// healthInterval is how often the leader asks the other servers for their status.
	healthInterval = 2 * time.Second
	// catchUpInterval replaces healthInterval while a server catches up.
	catchUpInterval = 100 * time.Millisecond
	// warnInterval is how often a failure that persists is logged.
	warnInterval = time.Minute
)

// serverHealth records which other servers can be reached.
type serverHealth struct {
	// wakeup signals maintainMembership to check immediately.
	wakeup chan struct{}
	// lastWarned is when a failure to join was last logged, and unannounced is set while a change of this server's
	// address may only be in its own log. Only maintainMembership uses them.
	lastWarned  time.Time
	unannounced bool

	mu sync.Mutex
	// reachable is how many other servers answered the last status requests. foreign are those that
	// rejected them because they belong to another cluster now.
	reachable int
	foreign   []raft.ServerID
	// addresses and lastSeen are what a leader knows of the servers that it can reach.
	addresses []string
	lastSeen  map[raft.ServerID]time.Time
}

// seen returns when a server last answered, zero if that is not known.
func (s *serverHealth) seen(id raft.ServerID) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastSeen[id]
}

// wake makes maintainMembership check immediately.
func (s *serverHealth) wake() { chans.Notify(s.wakeup) }

// reachableCount returns how many other servers answered the last time.
func (s *serverHealth) reachableCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reachable
}

func (s *serverHealth) set(count int, foreign []raft.ServerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reachable, s.foreign = count, foreign
}

// replaced reports whether the other servers belong to another cluster now.
func (s *serverHealth) replaced() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reachable == 0 && len(s.foreign) > 0
}

// foreignServers returns the servers that belong to another cluster now.
func (s *serverHealth) foreignServers() []raft.ServerID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.foreign
}

// Reachable returns the addresses, host:port, of the servers that answer the leader, in the order in
// which they joined. It is nil on a server that does not lead.
func (s *Store) Reachable() []string {
	s.health.mu.Lock()
	defer s.health.mu.Unlock()
	return s.health.addresses
}

// ServerAt returns the name of the server at an address, host:port, "" if there is none. If a server that is off
// had the address before, it is the one that the leader has heard last.
func (s *Store) ServerAt(address string) string {
	var found raft.ServerID
	for _, server := range s.servers() {
		if string(server.Address) == address && (found == "" || s.health.seen(server.ID).After(s.health.seen(found))) {
			found = server.ID
		}
	}
	return string(found)
}

// setReachable records which servers answer, and calls Config.Changed if that has changed.
func (s *Store) setReachable(addresses []string, last map[raft.ServerID]time.Time) {
	s.health.mu.Lock()
	same := slices.Equal(s.health.addresses, addresses)
	s.health.addresses, s.health.lastSeen = addresses, last
	s.health.mu.Unlock()
	if !same && s.cfg.Changed != nil {
		s.cfg.Changed()
	}
}

// AddressChanged informs the other servers that this one has a new address.
func (s *Store) AddressChanged() { s.health.wake() }

// maintainMembership runs until ctx ends. A leader manages the voters, and a server without a
// leader looks for one. Followers and single servers have nothing to do.
func (s *Store) maintainMembership(ctx context.Context) {
	var v voters
	for {
		who, changed, err := s.leadership.state()
		if err != nil {
			return
		}
		var next <-chan time.Time
		switch {
		case who.local:
			s.announceAddress(ctx)
			if s.isSingleServer() {
				s.setReachable([]string{string(s.address())}, nil)
			} else {
				next = time.After(s.manageVoters(ctx, &v))
			}
		case who.id != "":
			v = voters{}
			s.setReachable(nil, nil)
			if !s.confirmJoined() {
				next = time.After(catchUpInterval)
			}
			if !s.announceAddress(ctx) {
				next = time.After(healthInterval)
			}
		default:
			v = voters{}
			s.findLeader(ctx)
			next = time.After(healthInterval / 2)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-s.health.wakeup:
		case <-next:
		}
	}
}
