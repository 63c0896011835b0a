package hostnet

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The protocols (rtnetlink's rtm_protocol) that mark Skiff's own routes: 's' and the values after
// it. Each component only removes routes with its own protocol.
const (
	ServiceRoutes netlink.RouteProtocol = 0x73
	OverlayRoutes netlink.RouteProtocol = 0x74
	serverRoutes  netlink.RouteProtocol = 0x75
)

// ownRoutes are the protocols of all of Skiff's routes.
var ownRoutes = []netlink.RouteProtocol{ServiceRoutes, OverlayRoutes, serverRoutes}

// linkPrefix is the prefix of the names of Skiff's own links.
const linkPrefix = "skiff"

// MinNetworkBits is the shortest prefix of a network. Routes with shorter ones count as default routes:
// VPNs override those with 0.0.0.0/1 and 128.0.0.0/1, or 2000::/4 and fc00::/7.
const MinNetworkBits = 8

// Conflict is a range of the cluster that overlaps a network of the box. It implements error.
type Conflict struct {
	// Key is the configuration key of the range, such as cluster-cidr.
	Key string
	// Range is the cluster's range, Network the box's network behind Link.
	Range, Network netip.Prefix
	Link           string
	// Routed is set if Network is behind a gateway.
	Routed bool
}

// Error implements error.
func (c *Conflict) Error() string {
	return fmt.Sprintf("%s: %s overlaps %s of this box's link %s, whose hosts would be unreachable; %s", c.Key, c.Range, c.Network, c.Link, c.Advice())
}

// Advice says what to do.
func (c *Conflict) Advice() string {
	advice := "choose another --" + c.Key + " for the cluster, or another network for the box"
	if c.Key == "cluster-cidr" && c.Network.Bits() > c.Range.Bits() {
		advice += "; if that is left from another pod network, reboot instead"
	}
	return advice
}

// FindConflict returns the first of the ranges, by key, that overlaps a network to which the box
// has a route, or in which it has an address; nil if there is none. Default routes and Skiff's own
// networks do not count.
func FindConflict(ranges map[string][]netip.Prefix) (*Conflict, error) {
	all, err := FindConflicts(ranges)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	return &all[0], nil
}

// FindConflicts is like FindConflict, but returns all.
func FindConflicts(ranges map[string][]netip.Prefix) (all []Conflict, _ error) {
	networks, err := networks()
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(ranges)) {
		for _, r := range ranges[key] {
			for _, n := range networks {
				if r.Overlaps(n.prefix) {
					all = append(all, Conflict{Key: key, Range: r, Network: n.prefix, Link: n.link, Routed: n.routed})
				}
			}
		}
	}
	return all, nil
}

// NetworksIn returns the box's networks that overlap one of the ranges, sorted.
func NetworksIn(ranges []netip.Prefix) (list []netip.Prefix, err error) {
	if len(ranges) == 0 {
		return nil, nil
	}
	networks, err := networks()
	for _, n := range networks {
		if slices.ContainsFunc(ranges, n.prefix.Overlaps) {
			list = append(list, n.prefix)
		}
	}
	slices.SortFunc(list, netip.Prefix.Compare)
	return slices.Compact(list), err
}

// CheckFamilies returns an error if one of the ranges, by key, is of IPv6, and the box has none.
func CheckFamilies(ranges map[string][]netip.Prefix) error {
	for _, key := range slices.Sorted(maps.Keys(ranges)) {
		for _, r := range ranges[key] {
			if r.Addr().Is6() && !HasIPv6() {
				return fmt.Errorf("%s: %s needs IPv6, which is disabled on this box: set the sysctl net.ipv6.conf.all.disable_ipv6 to 0, and boot without ipv6.disable=1", key, r)
			}
		}
	}
	return nil
}

// CheckRanges returns the error of CheckFamilies, or the conflict that FindConflict finds.
func CheckRanges(ranges map[string][]netip.Prefix) error {
	if err := CheckFamilies(ranges); err != nil {
		return err
	}
	conflict, err := FindConflict(ranges)
	if err != nil {
		return fmt.Errorf("compare the cluster's ranges with this box's networks: %w", err)
	}
	if conflict != nil {
		return conflict
	}
	return nil
}

// network is a network that the box reaches through a link.
type network struct {
	prefix netip.Prefix
	link   string
	routed bool
}

func networks() ([]network, error) {
	links, err := Dump(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	foreign := map[int]string{}
	for _, l := range links {
		if a := l.Attrs(); a.Flags&net.FlagLoopback == 0 && !strings.HasPrefix(a.Name, linkPrefix) {
			foreign[a.Index] = a.Name
		}
	}
	routed, err := routedNetworks(foreign)
	if err != nil {
		return nil, err
	}
	addressed, err := addressedNetworks(foreign)
	return append(routed, addressed...), err
}

// allRoutes returns the routes of all tables. VPNs often have one of their own.
func allRoutes() ([]netlink.Route, error) {
	routes, err := Dump(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	return routes, nil
}

func routedNetworks(foreign map[int]string) (list []network, err error) {
	routes, err := allRoutes()
	if err != nil {
		return nil, err
	}
	for i := range routes {
		r := &routes[i]
		// Other routes (blackhole, unreachable) have no hosts.
		if r.Type != unix.RTN_UNICAST || slices.Contains(ownRoutes, r.Protocol) {
			continue
		}
		if prefix, ok := PrefixOf(r.Dst); ok && prefix.Bits() >= MinNetworkBits && foreign[linkOf(r)] != "" {
			list = append(list, network{prefix, foreign[linkOf(r)], r.Gw != nil})
		}
	}
	return list, nil
}

// linkOf returns the link of a route, or of the first path of a multipath route.
func linkOf(r *netlink.Route) int {
	if len(r.MultiPath) > 0 {
		return r.MultiPath[0].LinkIndex
	}
	return r.LinkIndex
}

func addressedNetworks(foreign map[int]string) (list []network, err error) {
	addrs, err := Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	for _, a := range addrs {
		if prefix, ok := PrefixOf(a.IPNet); ok && foreign[a.LinkIndex] != "" {
			list = append(list, network{prefix, foreign[a.LinkIndex], false})
		}
	}
	return list, nil
}
