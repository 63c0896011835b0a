package ingress

import (
	"net/netip"
	"sync"

	"skiff/internal/host/memory"
	"skiff/internal/network/connlimit"
)

// capacity returns the number of connections, and that of requests, that the box has memory for. Each takes up to about 64 KiB.
func capacity() int {
	const least, most, memoryEach = 512, 32768, 256 << 10
	return int(min(most, max(least, memory.Total()/memoryEach)))
}

// slots limits the unfinished requests. A namespace can have as many as are free, and a client a quarter of that. So neither a
// backend that hangs nor a slow client takes them all, and a client cannot take all those of a namespace.
type slots struct {
	mu         sync.Mutex
	free       int
	clients    map[netip.Prefix]int
	namespaces map[string]int
}

func newSlots(n int) *slots {
	return &slots{free: n, clients: map[netip.Prefix]int{}, namespaces: map[string]int{}}
}

// take reserves a slot, and reports whether the request may have one.
func (s *slots) take(client netip.Addr, namespace string) bool {
	network := connlimit.NetworkOf(client)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.namespaces[namespace] >= s.free || 4*s.clients[network] >= s.free {
		return false
	}
	s.free--
	s.clients[network]++
	s.namespaces[namespace]++
	return true
}

func (s *slots) release(client netip.Addr, namespace string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free++
	decrement(s.clients, connlimit.NetworkOf(client))
	decrement(s.namespaces, namespace)
}

func decrement[K comparable](counts map[K]int, key K) {
	if counts[key]--; counts[key] == 0 {
		delete(counts, key)
	}
}
