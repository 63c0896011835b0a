package halt

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
)

// Network describes the network of a node of k3s.
type Network struct {
	// Links are the names of the links that it may have made.
	Links []string
	// PodCIDRs are the ranges of the pods of its flannel, nil if it has another network.
	PodCIDRs []netip.Prefix
	// ToolDirs may have the programs of iptables-legacy, which has no other interface.
	ToolDirs []string
}

// ClearNetwork removes the links, routes, packet rules and tracked connections of a node that has ended. Its rules
// would send the connections to Services to pods that are gone.
func ClearNetwork(ctx context.Context, n Network) error {
	defer n.forgetConnections()
	return errors.Join(n.removeLinks(), n.removeRoutes(), clearNFTables(), clearLegacy(ctx, n.ToolDirs))
}

func (n Network) removeLinks() error {
	all, err := netlink.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // those of pods are still disappearing
		return fmt.Errorf("list links: %w", err)
	}
	named := map[int]bool{}
	for _, l := range all {
		named[l.Attrs().Index] = slices.Contains(n.Links, l.Attrs().Name)
	}
	for _, l := range all {
		if l.Type() == "veth" && named[l.Attrs().MasterIndex] {
			_ = netlink.LinkDel(l) // it may have gone with its pod's namespace
		}
	}
	var errs []error
	for _, name := range n.Links {
		if l, err := netlink.LinkByName(name); err == nil {
			if err := netlink.LinkDel(l); err != nil {
				errs = append(errs, fmt.Errorf("remove the link %s: %w", name, err))
			}
		}
	}
	return errors.Join(errs...)
}

func (n Network) isPod(ip net.IP) bool {
	addr, _ := netip.AddrFromSlice(ip)
	return slices.ContainsFunc(n.PodCIDRs, func(p netip.Prefix) bool { return p.Contains(addr.Unmap()) })
}

// removeRoutes removes the routes of flannel's backend host-gw.
func (n Network) removeRoutes() error {
	routes, err := netlink.RouteList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("list routes: %w", err)
	}
	for _, r := range routes {
		if r.Gw != nil && r.Dst != nil && n.isPod(r.Dst.IP) {
			if err := netlink.RouteDel(&r); err != nil {
				return fmt.Errorf("remove the route to %s: %w", r.Dst, err)
			}
		}
	}
	return nil
}

// MatchConntrackFlow implements netlink.CustomConntrackFilter.
func (n Network) MatchConntrackFlow(f *netlink.ConntrackFlow) bool { return n.isPod(f.Reverse.SrcIP) }

// forgetConnections is for clients of UDP, which would go on sending to the old address of a pod.
func (n Network) forgetConnections() {
	for _, family := range []netlink.InetFamily{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		_, _ = netlink.ConntrackDeleteFilters(netlink.ConntrackTable, family, n) // the kernel may lack it, and they expire
	}
}
