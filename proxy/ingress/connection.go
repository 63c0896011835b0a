package ingress

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"

	"skiff/internal/protocol/ingressconfig"
)

// connection is the state of a client's connection.
//
// NTLM and Negotiate (RFC 4559) authenticate a connection, not a request. So a client that uses them gets its own
// connections to the backend, or the next client would inherit its identity. They close when they are idle.
type connection struct {
	socket net.Conn

	mu sync.Mutex
	// transports is nil until the client has used such a scheme. last is the id of its endpoint.
	transports *transports
	last       string
	// verified has the results of verifyClient.
	verified map[ingressconfig.ClientAuth]error
}

type connectionKey struct{}

func withConnection(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connectionKey{}, &connection{socket: socketOf(conn)})
}

func (x *exchange) connection() *connection {
	return x.r.Context().Value(connectionKey{}).(*connection)
}

// transportsFor returns the client's own transports, nil if it needs none.
func (c *connection) transportsFor(s *server, r *http.Request) *transports {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, credentials := range r.Header["Authorization"] {
		if scheme, _, _ := strings.Cut(credentials, " "); c.transports == nil && (strings.EqualFold(scheme, "NTLM") || strings.EqualFold(scheme, "Negotiate")) {
			c.transports = s.newTransports(maxResponseHeaderBytes)
		}
	}
	return c.transports
}

func (c *connection) endpoint() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

func (c *connection) setEndpoint(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = id
}
