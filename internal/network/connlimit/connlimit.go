// Package connlimit limits the connections of a server that anyone can open. When there are too
// many, it closes the newest one of the client that has the most, so that a flood affects neither
// other clients nor that client's older connections.
//
//	l = connlimit.Listen(l, 200)
//
// A connection counts by the memory that it takes, not by the bytes that it has sent: 100 KiB of short headers become
// 2 MiB. For an HTTP server, the package works that out:
//
//	connlimit.ConfigureServer(server).Serve(connlimit.ListenHTTP(l, tlsConfig))
package connlimit

import (
	"container/list"
	"io"
	"net"
	"net/netip"
	"sync"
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
