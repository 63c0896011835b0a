package api

import (
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
)

// DropClients ends all requests and streams, and forgets whose tokens were valid, because the cluster no longer
// trusts a CA or a key that it did before.
func (s *Server) DropClients() {
	if a, ok := s.authn.(*authn); ok {
		a.cache.mu.Lock()
		clear(a.cache.entries)
		a.cache.mu.Unlock()
	}
	s.active.mu.Lock()
	conns := slices.Collect(maps.Keys(s.active.conns))
	s.active.mu.Unlock()
	for _, conn := range conns {
		_ = conn.Close() // the client is gone
	}
}

// connKey is the key of a request's connection in its context.
type connKey struct{}

// activeConns are the connections that have a request in progress.
type activeConns struct {
	mu    sync.Mutex
	conns map[net.Conn]struct{}
}

// add adds the connection of a request, until remove is called.
func (a *activeConns) add(r *http.Request) (remove func()) {
	conn, ok := r.Context().Value(connKey{}).(net.Conn)
	if !ok {
		return func() {}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.conns == nil {
		a.conns = map[net.Conn]struct{}{}
	}
	a.conns[conn] = struct{}{}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.conns, conn)
	}
}
