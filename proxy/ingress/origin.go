package ingress

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/pires/go-proxyproto"

	"skiff/internal/protocol/ingressconfig"
)

// origin has the ranges that a client can be in. That is more than one address if a node has masqueraded it.
type origin []netip.Prefix

// anywhere is the origin of a client that cannot be known.
var anywhere = origin{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}

func only(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// within reports whether the client is certainly in the ranges.
func (o origin) within(ranges []netip.Prefix) bool {
	for _, p := range o {
		if !slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Bits() <= p.Bits() && r.Contains(p.Addr()) }) {
			return false
		}
	}
	return true
}

// passes reports whether every client that this can be is allowed.
func (o origin) passes(access ingressconfig.Access) bool {
	return (len(access.Allowed) == 0 || o.within(access.Allowed)) &&
		!slices.ContainsFunc(o, func(p netip.Prefix) bool { return slices.ContainsFunc(access.Denied, p.Overlaps) })
}

// nodes has what the proxy knows about the addresses behind which nodes hide others (docs/internals/adr/0056-enforced-or-closed.md).
type nodes struct {
	byAddress map[netip.Addr]ingressconfig.Node
	pods      []netip.Prefix
	// byPort means that the source ports of any node tell its clients apart.
	byPort bool
}

func (n *nodes) add(node ingressconfig.Node) {
	if n.byAddress == nil {
		n.byAddress = map[netip.Addr]ingressconfig.Node{}
	}
	for _, a := range node.Addresses {
		// Boxes can have the same address, such as that of Docker's bridge, and a node can lie.
		other, shared := n.byAddress[a]
		n.byAddress[a] = ingressconfig.Node{ByPort: node.ByPort && (!shared || other.ByPort), Pods: slices.Concat(other.Pods, node.Pods)}
	}
	for _, block := range node.Pods {
		// These are the node's own addresses towards pods, where the ports tell nothing.
		n.byAddress[block.Addr()], n.byAddress[block.Addr().Next()] = ingressconfig.Node{}, ingressconfig.Node{}
	}
	n.pods, n.byPort = append(n.pods, node.Pods...), n.byPort || node.ByPort
}

// originOf returns the origin of a connection. The port is 0 if a proxy has only told the address.
func (n *nodes) originOf(a netip.Addr, port uint16) origin {
	node, isNode := n.byAddress[a]
	switch {
	case !a.IsValid():
		return anywhere
	case !isNode || node.ByPort && ingressconfig.OwnPorts.Contains(port):
		return origin{only(a)}
	}
	otherFamily := func(p netip.Prefix) bool { return p.Addr().Is4() != a.Is4() }
	pods := slices.DeleteFunc(slices.Clone(node.Pods), otherFamily)
	switch {
	case len(pods) > 0 && port == 0:
		return append(pods, only(a))
	case len(pods) > 0 && node.ByPort && ingressconfig.PodPorts.Contains(port):
		return pods
	}
	return slices.DeleteFunc(slices.Clone(anywhere), otherFamily)
}

// peerOf returns the address and the origin of the other end of a connection.
func (n *nodes) peerOf(remote string) (netip.Addr, origin) {
	at, _ := netip.ParseAddrPort(remote) // invalid after a PROXY header for a UNIX socket
	a := at.Addr().Unmap().WithZone("")
	return a, n.originOf(a, at.Port())
}

// admits reports whether the source ranges of a port allow the other end of a connection.
func (t *table) admits(port ingressconfig.Port, conn net.Conn) bool {
	_, o := t.nodes.peerOf(conn.RemoteAddr().String())
	return o.passes(port.Access)
}

// socketOf returns a connection as it was accepted, whatever a PROXY header says.
func socketOf(conn net.Conn) net.Conn {
	switch c := conn.(type) {
	case interface{ NetConn() net.Conn }: // TLS, or the meter of connlimit
		return socketOf(c.NetConn())
	case *replayConn:
		return socketOf(c.Conn)
	case *proxyproto.Conn:
		return c.Raw()
	}
	return conn
}

// firstNodePort is where the default range of node ports begins.
const firstNodePort = 30000

// connect opens a connection to an endpoint. One that is not a pod may lead back to the proxy, under any of its addresses.
// The connection then comes from ingressconfig.ForwardedPorts, so that the client does not pass for the node.
func (n *nodes) connect(ctx context.Context, d *net.Dialer, network, address string) (conn net.Conn, err error) {
	if at, _ := netip.ParseAddrPort(address); !n.byPort || contains(n.pods, at.Addr()) {
		return d.DialContext(ctx, network, address)
	}
	d.Control = func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) // without it, there are fewer ports
		})
	}
	const attempts = 32
	first := int(ingressconfig.ForwardedPorts.First)
	for range attempts {
		d.LocalAddr = &net.TCPAddr{Port: first + rand.N(firstNodePort-first)}
		if conn, err = d.DialContext(ctx, network, address); !errors.Is(err, syscall.EADDRINUSE) && !errors.Is(err, syscall.EADDRNOTAVAIL) {
			break
		}
	}
	return conn, err
}
