package api

import (
	"context"
	"crypto/x509"
	"maps"
	"net"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"skiff/internal/network/connlimit"
)

// Disconnect closes the connections of a user whose client certificate is revoked, with all
// watches, streams and tunnels on them. An empty user means all users.
func (s *Server) Disconnect(ctx context.Context, user string, revoked func(context.Context, *x509.Certificate) error) {
	for _, conn := range s.clients.byUser(user) {
		if revoked(ctx, conn.cert) != nil {
			_ = conn.Close() // the client is gone
		}
	}
}

// DisconnectAll closes all connections, also those of clients with tokens.
func (s *Server) DisconnectAll() {
	s.clients.mu.Lock()
	all := slices.Collect(maps.Keys(s.clients.open))
	s.clients.mu.Unlock()
	for _, conn := range all {
		_ = conn.Close() // the client connects again
	}
}

// clientConns tracks the open connections of clients after their handshake. Hijacked ones,
// such as those of tunnels, are tracked until they are closed.
type clientConns struct {
	mu   sync.Mutex
	open map[*connection]struct{}
}

// byUser returns the connections whose certificate has this common name, or all that have one if user
// is empty.
func (c *clientConns) byUser(user string) (list []*connection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for conn := range c.open {
		if conn.cert != nil && (user == "" || conn.cert.Subject.CommonName == user) {
			list = append(list, conn)
		}
	}
	return list
}

// connection is a TCP connection below TLS.
type connection struct {
	net.Conn
	all  *clientConns
	cert *x509.Certificate

	// lastEvent is the revision of the last event that a watch has sent.
	lastEvent atomic.Int64
	// repeated is set if several watches have sent that event, until the next write.
	repeated atomic.Bool
}

// connectionOf returns the connection of an HTTP/2 request, nil for others.
func connectionOf(r *http.Request) *connection {
	if counted := connlimit.FromContext(r.Context()); counted != nil && r.ProtoMajor == 2 {
		conn, _ := counted.Conn.(*connection)
		return conn
	}
	return nil
}

// noteEvent is called by a watch before it sends the event of a revision.
func (c *connection) noteEvent(revision int64) {
	if c.lastEvent.Swap(revision) == revision {
		c.repeated.Store(true)
	}
}

// Write implements net.Conn. HTTP/2 writes as soon as one stream flushes, and combines only the frames
// that arrive during a write. A write rarely blocks, so an event would cost each watch a TLS record and
// a system call, and its client too. Therefore, once an event has gone to two watches of the connection,
// Write lets the others queue their frames.
func (c *connection) Write(p []byte) (int, error) {
	if c.repeated.Swap(false) {
		runtime.Gosched()
	}
	return c.Conn.Write(p)
}

// recordCertificates stores the certificate that the client presented, if any, and tracks the connection.
func (c *connection) recordCertificates(chain []*x509.Certificate) {
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	if len(chain) > 0 {
		c.cert = chain[0]
	}
	if c.all.open == nil {
		c.all.open = map[*connection]struct{}{}
	}
	c.all.open[c] = struct{}{}
}

func (c *connection) untrack() {
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	delete(c.all.open, c)
}

// Close implements net.Conn.
func (c *connection) Close() error {
	c.untrack()
	return c.Conn.Close()
}

// Unwrap returns the underlying connection.
func (c *connection) Unwrap() net.Conn { return c.Conn }

// SyscallConn implements syscall.Conn, for setting socket options.
func (c *connection) SyscallConn() (syscall.RawConn, error) {
	tcp, ok := c.Conn.(syscall.Conn)
	if !ok {
		return nil, syscall.ENOTSOCK
	}
	return tcp.SyscallConn()
}
