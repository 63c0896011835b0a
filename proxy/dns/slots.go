package dns

import (
	"errors"
	"net/netip"
	"sync"
)

// maxWaiting limits the queries that wait for an answer of other servers. Each of them needs memory
// and, unless another one asks the same, a socket. The limit is that of CoreDNS in most clusters.
const maxWaiting = 1000

var errTooMany = errors.New("too many queries from this client are waiting for other DNS servers")

// slots distributes a fixed number of slots among clients. A client can have at most as many as are
// free, so that a flood from some clients leaves slots for the others: a single client gets half of
// them, two get a third each.
type slots struct {
	mu   sync.Mutex
	free int
	used map[netip.Addr]int
}

// take reserves a slot, and reports whether the client may have one.
func (s *slots) take(client netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used[client] >= s.free {
		return false
	}
	s.used[client]++
	s.free--
	return true
}

// release returns a slot.
func (s *slots) release(client netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free++
	if s.used[client]--; s.used[client] == 0 {
		delete(s.used, client)
	}
}
