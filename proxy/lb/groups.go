package lb

import (
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// groups are the solicited-node multicast groups of a link's IPv6 addresses. Without the membership,
// switches and the network card would not deliver solicitations.
type groups struct {
	socket *socket
	joined map[[16]byte]bool
}

func (g *groups) join(index int, a netip.Addr) (err error) {
	if g.socket == nil {
		if g.socket, err = newSocket(unix.AF_INET6, unix.SOCK_DGRAM, 0, func(int) error { return nil }); err != nil {
			return err
		}
		g.joined = map[[16]byte]bool{}
	}
	group := solicitedNodeGroup(a)
	if g.joined[group] {
		return nil
	}
	if err := g.change(unix.IPV6_JOIN_GROUP, index, group); err != nil {
		return fmt.Errorf("join its multicast group: %w", err)
	}
	g.joined[group] = true
	return nil
}

func (g *groups) leaveOthers(index int, wanted map[netip.Addr]candidacy) {
	needed := map[[16]byte]bool{}
	for a := range wanted {
		if a.Is6() {
			needed[solicitedNodeGroup(a)] = true
		}
	}
	for group := range g.joined {
		if !needed[group] && g.change(unix.IPV6_LEAVE_GROUP, index, group) == nil {
			delete(g.joined, group)
		}
	}
}

func (g *groups) change(option, index int, group [16]byte) error {
	return g.socket.control(func(fd int) error {
		return unix.SetsockoptIPv6Mreq(fd, unix.IPPROTO_IPV6, option, &unix.IPv6Mreq{Multiaddr: group, Interface: uint32(index)})
	})
}
