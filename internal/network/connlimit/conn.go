package connlimit

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"

	"skiff/internal/host/userlimit"
)

// ConnSize is the memory that a connection is expected to take, in bytes. One that takes more counts as several.
const ConnSize = 32 << 10

// Listen returns a listener with at most limit open connections. Connections from loopback only count with the memory
// that they take beyond ConnSize.
func Listen(l net.Listener, limit int) net.Listener {
	return (&Limiter{Limit: limit}).Listen(l)
}

// Listen is like the function Listen. Several listeners can share a Limiter. Accept returns a *Conn.
func (l *Limiter) Listen(inner net.Listener) net.Listener {
	return &listener{Listener: inner, limiter: l}
}

type listener struct {
	net.Listener
	limiter *Limiter
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	c, err := userlimit.Accept(l.Listener)
	if err != nil {
		return nil, err
	}
	if from := AddrOf(c); from.IsLoopback() {
		return &Conn{Conn: c, from: from, limiter: l.limiter}, nil
	}
	return l.limiter.Admit(c), nil
}

// Admit makes a connection count until it is closed. That may be at once.
func (l *Limiter) Admit(c net.Conn) *Conn {
	counted := &Conn{Conn: c, from: AddrOf(c), limiter: l}
	counted.Charge(ConnSize)
	return counted
}

// Conn is a connection that counts once for each ConnSize of memory that is charged to it.
type Conn struct {
	net.Conn
	from netip.Addr
	// handshake is the number of bytes that were read during a TLS handshake plus one, 0 outside of one.
	handshake atomic.Int64
	grown     atomic.Bool

	mu sync.Mutex
	// limiter is nil if the connection is closed, or has no limit.
	limiter *Limiter
	charged int
	shares  []*share
	closed  bool
	// cancel ends the context of its requests.
	cancel func()
}

// share is one entry of a connection in the limiter.
type share struct{ *Conn }

// Charge adds to the memory that the connection takes, in bytes; a negative number gives it back. If the limiter
// has no room, a connection of the client with the most is closed, which can be this one. c may be nil.
func (c *Conn) Charge(bytes int) {
	if c == nil || bytes == 0 {
		return
	}
	c.mu.Lock()
	c.charged += bytes
	c.mu.Unlock()
	c.settle()
}

// Move makes the connection count for another limiter, or for none if that is nil.
func (c *Conn) Move(to *Limiter) {
	c.mu.Lock()
	if c.limiter != nil {
		c.dropShares(0)
		c.limiter = to
	}
	c.mu.Unlock()
	c.settle()
}

// settle adjusts the shares to the charge. It closes connections without holding its own lock.
func (c *Conn) settle() {
	for {
		c.mu.Lock()
		want := max(0, c.charged/ConnSize)
		if c.limiter == nil || len(c.shares) >= want {
			c.dropShares(want)
			c.mu.Unlock()
			return
		}
		s := &share{c}
		c.shares = append(c.shares, s)
		excess := c.limiter.add(NetworkOf(c.from), s)
		c.mu.Unlock()
		if excess != nil {
			_ = excess.Close() // the client is gone
		}
	}
}

func (c *Conn) dropShares(keep int) {
	for ; len(c.shares) > keep; c.shares = c.shares[:len(c.shares)-1] {
		c.limiter.Remove(c.from, c.shares[len(c.shares)-1])
	}
}

const (
	// usualHandshake is what an honest client sends in a TLS handshake at most, in bytes.
	usualHandshake = 6 << 10
	// handshakeGrowth is how much larger than their encoding a client's certificates are in memory.
	handshakeGrowth = 12
	// After a read of more than largeRead bytes, the buffers of TLS and HTTP/2 have grownBuffers for good.
	largeRead, grownBuffers = 8 << 10, 64 << 10
)

// Handshake runs a TLS handshake on top of the connection, and charges what the client sends for it.
func (c *Conn) Handshake(run func() error) error {
	c.handshake.Store(1)
	defer c.handshake.Store(0)
	return run()
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > largeRead && !c.grown.Swap(true) {
		c.Charge(grownBuffers)
	}
	if c.handshake.Load() > 0 {
		excess := int(c.handshake.Add(int64(n))) - usualHandshake
		c.Charge(handshakeGrowth * max(0, min(n, excess)))
	}
	return n, err
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.Move(nil)
	c.mu.Lock()
	if c.closed = true; c.cancel != nil {
		c.cancel()
	}
	c.mu.Unlock()
	return c.Conn.Close()
}

// untilClosed returns a context for the connection's requests, whose memory is no longer charged after Close. net/http
// only notices that in a read, and does not read while it has unread bytes.
func (c *Conn) untilClosed(ctx context.Context) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx, c.cancel = context.WithCancel(ctx); c.closed {
		c.cancel()
	}
	return ctx
}

// CloseWrite passes on the end of a stream.
func (c *Conn) CloseWrite() error { return closeWrite(c.Conn) }

func closeWrite(c net.Conn) error {
	if w, ok := c.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Unwrap returns the underlying connection.
func (c *Conn) Unwrap() net.Conn { return c.Conn }

// SyscallConn implements syscall.Conn, for options of the socket.
func (c *Conn) SyscallConn() (syscall.RawConn, error) {
	below, ok := c.Conn.(syscall.Conn)
	if !ok {
		return nil, syscall.ENOTSOCK
	}
	return below.SyscallConn()
}
