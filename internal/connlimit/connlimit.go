// Package connlimit limits the connections of a server that anyone can open. When there are too
// many, it closes the newest one of the client that has the most, so that a flood affects neither
// other clients nor that client's older connections.
//
//	l = connlimit.Listen(l, 200)
package connlimit

import (
	"container/list"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"skiff/internal/userlimit"
)

// Limiter counts connections by client. Its operations take constant time, because a flood causes
// many of them.
type Limiter struct {
	Limit int

	mu    sync.Mutex
	count int
	// clients are identified by their network; see NetworkOf.
	clients map[netip.Prefix]*client
	// bySize are the clients by their number of connections, and most is the largest number.
	bySize map[int]map[*client]struct{}
	most   int
}

// client has the connections from one network.
type client struct {
	// open are the connections, of type io.Closer, the newest last.
	open     *list.List
	elements map[io.Closer]*list.Element
}

// AddrOf returns the remote address of a connection.
func AddrOf(c net.Conn) netip.Addr {
	at, _ := netip.ParseAddrPort(c.RemoteAddr().String())
	return at.Addr().Unmap().WithZone("")
}

// NetworkOf returns the addresses that count as one client. A single host can use all IPv6
// addresses of its /64.
func NetworkOf(a netip.Addr) netip.Prefix {
	bits := a.BitLen()
	if a.Is6() {
		bits = 64
	}
	network, _ := a.Prefix(bits) // fails only for the zero Addr, which is a client of its own
	return network
}

// Add registers a connection, and closes one if there are too many.
func (l *Limiter) Add(from netip.Addr, c io.Closer) {
	if excess := l.add(NetworkOf(from), c); excess != nil {
		_ = excess.Close() // the client is gone
	}
}

func (l *Limiter) add(from netip.Prefix, conn io.Closer) (excess io.Closer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.clients == nil {
		l.clients, l.bySize = map[netip.Prefix]*client{}, map[int]map[*client]struct{}{}
	}
	c := l.clients[from]
	if c == nil {
		c = &client{open: list.New(), elements: map[io.Closer]*list.Element{}}
		l.clients[from] = c
	}
	c.elements[conn] = c.open.PushBack(conn)
	l.resized(c, c.open.Len()-1)
	if l.count++; l.count <= l.Limit {
		return nil
	}
	if c.open.Len() < l.most {
		for c = range l.bySize[l.most] {
			break
		}
	}
	excess, _ = c.open.Back().Value.(io.Closer)
	return excess
}

// Remove removes a connection, if it is still there.
func (l *Limiter) Remove(from netip.Addr, conn io.Closer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	network := NetworkOf(from)
	c := l.clients[network]
	if c == nil || c.elements[conn] == nil {
		return
	}
	c.open.Remove(c.elements[conn])
	delete(c.elements, conn)
	l.count--
	l.resized(c, c.open.Len()+1)
	if c.open.Len() == 0 {
		delete(l.clients, network)
	}
}

// resized records that a client has one connection more or less than before.
func (l *Limiter) resized(c *client, before int) {
	if delete(l.bySize[before], c); len(l.bySize[before]) == 0 {
		delete(l.bySize, before)
	}
	size := c.open.Len()
	if size > l.most || before == l.most && l.bySize[before] == nil {
		l.most = size
	}
	if size == 0 {
		return
	}
	if l.bySize[size] == nil {
		l.bySize[size] = map[*client]struct{}{}
	}
	l.bySize[size][c] = struct{}{}
}

// Listen returns a listener with at most limit open connections. Connections from loopback do not
// count.
func Listen(l net.Listener, limit int) net.Listener {
	return (&Limiter{Limit: limit}).Listen(l)
}

// Listen returns a listener whose connections count. Several listeners can share a Limiter.
// Connections from loopback do not count.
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
	from := AddrOf(c)
	if from.IsLoopback() {
		return c, nil
	}
	limited := &conn{Conn: c, limiter: l.limiter, from: from}
	l.limiter.Add(from, limited)
	return limited, nil
}

type conn struct {
	net.Conn
	limiter *Limiter
	from    netip.Addr
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.limiter.Remove(c.from, c)
	return c.Conn.Close()
}

// Unwrap returns the underlying connection.
func (c *conn) Unwrap() net.Conn { return c.Conn }

// SyscallConn implements syscall.Conn, for options of the socket.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	below, ok := c.Conn.(syscall.Conn)
	if !ok {
		return nil, syscall.ENOTSOCK
	}
	return below.SyscallConn()
}
