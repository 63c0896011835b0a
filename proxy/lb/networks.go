package lb

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/chans"
	"skiff/internal/host/hostnet"
)

// iface is an Ethernet interface.
type iface struct {
	index int
	name  string
	mac   [macSize]byte
}

// networks is the state of the box's interfaces.
type networks struct {
	// own are the box's addresses, and routers its gateways.
	own, routers map[netip.Addr]bool
	// routes are the routes without a gateway, the preferred one first.
	routes []route
}

type route struct {
	prefix netip.Prefix
	link   int
	metric int
}

func readNetworks() (*networks, error) {
	addresses, err := hostnet.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	routes, err := hostnet.Dump(func() ([]netlink.Route, error) { return netlink.RouteList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	n := &networks{own: map[netip.Addr]bool{}, routers: map[netip.Addr]bool{}}
	for _, a := range addresses {
		n.own[hostnet.AddrOf(a.IP)] = true
	}
	for _, r := range routes {
		if r.Gw != nil {
			n.routers[hostnet.AddrOf(r.Gw)] = true
		}
		if r.Dst == nil || r.Gw != nil || r.Via != nil || r.LinkIndex == 0 || r.Type != unix.RTN_UNICAST {
			continue
		}
		if bits, _ := r.Dst.Mask.Size(); bits > 0 {
			n.routes = append(n.routes, route{netip.PrefixFrom(hostnet.AddrOf(r.Dst.IP), bits), r.LinkIndex, r.Priority})
		}
	}
	slices.SortStableFunc(n.routes, func(a, b route) int { return cmp.Or(b.prefix.Bits()-a.prefix.Bits(), cmp.Compare(a.metric, b.metric)) })
	return n, nil
}

// Routers returns the gateways of the box, which must not be in a pool. It returns none if they cannot be read.
func Routers() []netip.Addr {
	n, err := readNetworks()
	if err != nil {
		return nil
	}
	return slices.SortedFunc(maps.Keys(n.routers), netip.Addr.Compare)
}

// byInterface returns the addresses by the connected interface whose network has them, and those that are
// in no network of the box.
func (n *networks) byInterface(addresses []netip.Addr) (found map[iface][]netip.Addr, elsewhere []netip.Addr, err error) {
	found, known := map[iface][]netip.Addr{}, map[int]iface{}
	for _, a := range addresses {
		near := false
		for _, r := range n.routes {
			if !r.prefix.Contains(a) {
				continue
			}
			if _, ok := known[r.link]; !ok {
				if known[r.link], err = connected(r.link); err != nil {
					return nil, nil, err
				}
			}
			near = true
			if i := known[r.link]; i.index != 0 {
				found[i] = append(found[i], a)
				break
			}
		}
		if !near {
			elsewhere = append(elsewhere, a)
		}
	}
	return found, elsewhere, nil
}

// connected returns an interface if it is of Ethernet and has a carrier, otherwise an empty one.
func connected(index int) (iface, error) {
	l, err := netlink.LinkByIndex(index)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return iface{}, nil
	}
	if err != nil {
		return iface{}, fmt.Errorf("read link %d: %w", index, err)
	}
	a := l.Attrs()
	if len(a.HardwareAddr) != macSize || a.RawFlags&(unix.IFF_LOWER_UP|unix.IFF_NOARP) != unix.IFF_LOWER_UP {
		return iface{}, nil
	}
	return iface{index, a.Name, [macSize]byte(a.HardwareAddr)}, nil
}

// subscribe returns a socket that receives a message when links, addresses or routes change.
func subscribe() (*socket, error) {
	const groups = unix.RTMGRP_LINK | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR | unix.RTMGRP_IPV4_ROUTE | unix.RTMGRP_IPV6_ROUTE
	s, err := newSocket(unix.AF_NETLINK, unix.SOCK_RAW, unix.NETLINK_ROUTE, func(fd int) error {
		return unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups})
	})
	if err != nil {
		return nil, fmt.Errorf("subscribe to changes of links: %w", err)
	}
	return s, nil
}

// notify signals each message of a subscription, until that is closed. Their content does not matter.
func notify(subscription *socket, changed chan<- struct{}) {
	for buffer := make([]byte, 1); ; chans.Notify(changed) {
		if _, err := subscription.Read(buffer); err != nil && !errors.Is(err, unix.ENOBUFS) {
			return
		}
	}
}
