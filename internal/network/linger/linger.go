// Package linger closes connections so that the other end receives everything that was sent
// before (RFC 9112, section 9.6).
//
// A connection that is closed while the other end is still writing is reset, and a reset
// discards data in flight. That affects streams of exec, attach and port-forward: their
// clients send a ping every few seconds, and may read slowly.
package linger

import (
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"skiff/internal/host/userlimit"
)

const (
	// IdleTimeout is how long a closed connection waits for the other end to write or close.
	// Clients ping every 5 s.
	IdleTimeout = 30 * time.Second
	// MaxDuration is the maximum time that a connection lingers. It allows a user to read a page of
	// a command's output.
	MaxDuration = time.Hour
	// MaxConns is how many connections of a listener may linger at the same time, because each may
	// use megabytes in the kernel. Further connections are closed immediately.
	MaxConns = 64
)

// Listen wraps the listener of an HTTP server that uses this package's ConnState.
func Listen(l net.Listener) net.Listener { return &listener{Listener: l} }

type listener struct {
	net.Listener
	lingering atomic.Int32
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	conn, err := userlimit.Accept(l.Listener)
	if tcp, ok := conn.(*net.TCPConn); ok {
		return &Conn{Conn: tcp, tcp: tcp, all: &l.lingering}, err
	}
	return conn, err
}

// ConnState makes connections linger on Close after a handler has hijacked them. Use it as
// http.Server.ConnState.
func ConnState(conn net.Conn, state http.ConnState) {
	for state == http.StateHijacked {
		switch c := conn.(type) {
		case *Conn:
			c.lingers.Store(true)
			return
		case interface{ NetConn() net.Conn }: // of TLS
			conn = c.NetConn()
		case interface{ Unwrap() net.Conn }:
			conn = c.Unwrap()
		default:
			return
		}
	}
}

// Conn is a connection that lingers on Close if a handler has hijacked it.
type Conn struct {
	net.Conn // hides TCPConn's other methods, so that io.Copy uses Read
	tcp      *net.TCPConn
	// all counts the lingering connections.
	all     *atomic.Int32
	lingers atomic.Bool
	closed  atomic.Bool
	// reading is held during a read.
	reading sync.Mutex
}

// SyscallConn implements syscall.Conn, for options of the socket.
func (c *Conn) SyscallConn() (syscall.RawConn, error) { return c.tcp.SyscallConn() }

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := c.tcp.Read(p)
	if err != nil && c.closed.Load() {
		err = net.ErrClosed
	}
	return n, err
}

// Close implements net.Conn. It does not wait for the other end.
func (c *Conn) Close() error {
	if c.closed.Swap(true) {
		return net.ErrClosed
	}
	if !c.lingers.Load() {
		return c.tcp.Close()
	}
	if c.all.Add(1) > MaxConns || c.tcp.CloseWrite() != nil || c.SetReadDeadline(time.Unix(1, 0)) != nil {
		c.all.Add(-1)
		return c.tcp.Close()
	}
	go c.linger()
	return nil
}

// awaitRead waits until a Read that began before Close has returned. Later ones fail at once.
func (c *Conn) awaitRead() {
	c.reading.Lock()
	defer c.reading.Unlock()
}

// linger discards incoming data until the other end has closed the connection.
func (c *Conn) linger() {
	defer c.all.Add(-1)
	c.awaitRead()
	defer c.tcp.Close() // nothing more will be read
	var discarded [512]byte
	for end := time.Now().Add(MaxDuration); time.Now().Before(end); {
		if c.SetReadDeadline(time.Now().Add(IdleTimeout)) != nil {
			return
		}
		if _, err := c.tcp.Read(discarded[:]); err != nil {
			return
		}
	}
}
