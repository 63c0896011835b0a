package hostnet

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// ErrNoAddress is returned if this box has no address besides loopback.
var ErrNoAddress = errors.New("this box has no address besides loopback; connect it to a network, or set --node-ip")

// Selector chooses the addresses of a node among those of its box: the one of the interface with the
// default route or, without a default route, the one of a link that is up, preferably with a carrier.
type Selector struct {
	// Ranges are the cluster's ranges. Addresses in them are skipped: they belong to pod bridges, such
	// as one that an earlier run left behind. The node needs an address in the family of the first
	// range, and also gets one in the other family if there is a range of that. Without ranges, it gets
	// one address, which is only of IPv6 if there is none of IPv4.
	Ranges []netip.Prefix
	// Link is the name of the only link whose addresses count; "" means all links.
	Link string
}

// Find returns one or two addresses, the primary one first, or ErrNoAddress.
func (s Selector) Find() ([]netip.Addr, error) { return s.find(nil) }

// Loopback is the address of a box that is not connected to a network. It runs pods nevertheless.
var Loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// FindOrLoopback is like Find, but returns the loopback address of the primary family, and logs a
// warning, if the box has no other address.
func (s Selector) FindOrLoopback() ([]netip.Addr, error) {
	ips, err := s.Find()
	if !errors.Is(err, ErrNoAddress) {
		return ips, err
	}
	family, loopback := "IPv4", Loopback
	if len(s.Ranges) > 0 && s.Ranges[0].Addr().Is6() {
		family, loopback = "IPv6", netip.IPv6Loopback()
	}
	if s.Link != "" {
		slog.Warn("the node's interface is missing, down or without an address: this box works on its own until that changes", "node-interface", s.Link, "family", family)
	} else {
		slog.Warn("this box has no address besides loopback: it works on its own until it gets one", "family", family)
	}
	return []netip.Addr{loopback}, nil
}

// candidate is an address with the index of its link and its rank. Lower ranks are better.
type candidate struct {
	addr netip.Addr
	link int
	rank rank
}

// rank is the reason for choosing an address.
type rank int

const (
	routed    rank = iota // its link has a default route
	connected             // its link has a carrier
	idle                  // its link is up, and has none
)

// find is like Find, but prefers the last addresses unless there are better ones.
func (s Selector) find(last []netip.Addr) ([]netip.Addr, error) {
	primary, other := netlink.FAMILY_V4, netlink.FAMILY_V6
	if len(s.Ranges) > 0 && s.Ranges[0].Addr().Is6() {
		primary, other = other, primary
	}
	list, err := s.candidates(primary)
	if err == nil && len(list) == 0 && len(s.Ranges) == 0 {
		list, err = s.candidates(other)
	}
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		return nil, ErrNoAddress
	}
	first := choose(list, last)
	if !slices.ContainsFunc(s.Ranges, func(p netip.Prefix) bool { return p.Addr().Is4() != first.addr.Is4() }) {
		return []netip.Addr{first.addr}, nil
	}
	if list, err = s.candidates(other); err != nil {
		return nil, err
	}
	// The second address is on the same link, or else on an uplink of its own, such as a tunnel. Any
	// other link is more likely to be a bridge for containers than a way to other nodes.
	sameLink := slices.ContainsFunc(list, func(c candidate) bool { return c.link == first.link })
	list = slices.DeleteFunc(list, func(c candidate) bool { return c.link != first.link && (sameLink || c.rank != routed) })
	if len(list) == 0 {
		return []netip.Addr{first.addr}, nil
	}
	return []netip.Addr{first.addr, choose(list, last).addr}, nil
}

// choose returns one of the last addresses, unless only others have a default route, and otherwise the
// best one. So a second cable, or a router that is temporarily down, does not change the node's address.
func choose(list []candidate, last []netip.Addr) candidate {
	for _, c := range list {
		if slices.Contains(last, c.addr) && (c.rank == routed || list[0].rank != routed) {
			return c
		}
	}
	return list[0]
}

// unsteady are the flags of IPv6 addresses that will be replaced soon, or are not usable yet.
const unsteady = unix.IFA_F_TEMPORARY | unix.IFA_F_DEPRECATED | unix.IFA_F_TENTATIVE | unix.IFA_F_DADFAILED

// candidates returns the box's addresses of a family, the best first.
func (s Selector) candidates(family int) (list []candidate, err error) {
	routes, err := defaultRoutes(family)
	if err != nil {
		return nil, err
	}
	links, err := Dump(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	addrs, err := Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, family) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	// Configured addresses last longer than those that a router has announced.
	slices.SortStableFunc(addrs, func(a, b netlink.Addr) int {
		if family == netlink.FAMILY_V4 {
			return 0
		}
		return cmp.Compare(b.Flags&unix.IFA_F_PERMANENT, a.Flags&unix.IFA_F_PERMANENT)
	})
	add := func(link int, r rank) {
		if s.Link != "" && !slices.ContainsFunc(links, func(l netlink.Link) bool { return l.Attrs().Index == link && l.Attrs().Name == s.Link }) {
			return
		}
		for _, a := range addrs {
			ip, ok := netip.AddrFromSlice(a.IP)
			ip = ip.Unmap()
			if !ok || a.LinkIndex != link || !ip.IsGlobalUnicast() || ip.Is6() && a.Flags&unsteady != 0 {
				continue
			}
			if !slices.ContainsFunc(s.Ranges, func(p netip.Prefix) bool { return p.Contains(ip) }) {
				list = append(list, candidate{ip, link, r})
			}
		}
	}
	for _, link := range routes {
		add(link, routed)
	}
	for _, l := range links {
		if l.Attrs().Flags&net.FlagLoopback != 0 || l.Attrs().Flags&net.FlagUp == 0 {
			continue
		}
		if state := l.Attrs().OperState; state == netlink.OperDown || state == netlink.OperLowerLayerDown {
			add(l.Attrs().Index, idle)
		} else {
			add(l.Attrs().Index, connected)
		}
	}
	slices.SortStableFunc(list, func(a, b candidate) int { return cmp.Compare(a.rank, b.rank) })
	return list, nil
}

// defaultRoutes returns the links that have a default route, sorted by metric.
func defaultRoutes(family int) (links []int, err error) {
	routes, err := Dump(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(family, &netlink.Route{Table: unix.RT_TABLE_MAIN}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	slices.SortStableFunc(routes, func(a, b netlink.Route) int { return cmp.Compare(a.Priority, b.Priority) })
	for _, r := range routes {
		if isDefault(r) {
			links = append(links, linkOf(&r))
		}
	}
	return links, nil
}

// isDefault reports whether a route is a default route.
func isDefault(r netlink.Route) bool {
	everything := r.Dst == nil || r.Dst.IP == nil || r.Dst.IP.IsUnspecified()
	return everything && r.Type == unix.RTN_UNICAST
}
