package hostnet

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// DirectMark is the bit of a packet's mark that identifies Skiff's own connections to servers. The
// rules for services and host ports do not apply to them.
//
// Pods cannot use it, because the kernel clears marks when a packet leaves the pod's network
// namespace.
const DirectMark = 0x2000

// DirectDialer returns a dialer for connections to the cluster's servers. They bypass the rules for
// services and the routes to other nodes' pods. These follow the cluster's state, and a node that
// was given a wrong state must still be able to fetch the right one.
func DirectDialer() *net.Dialer {
	return &net.Dialer{Control: func(_, address string, c syscall.RawConn) error {
		if err := c.Control(func(fd uintptr) {
			// Without the privilege to do this, Skiff cannot have created any rules either.
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, DirectMark)
		}); err != nil {
			return err
		}
		at, err := netip.ParseAddrPort(address)
		if err != nil {
			return nil // not an IP connection
		}
		if err := routeDirectly(at.Addr().WithZone("").Unmap()); err != nil {
			slog.Debug("route to a server", "server", at, "err", err)
		}
		return nil
	}}
}

// routesMu keeps concurrent connections from removing each other's routes.
var routesMu sync.Mutex

// routeDirectly adds a route to a server if one of Skiff's own routes covers it. The new route is
// the one that the box would use without Skiff's routes.
func routeDirectly(server netip.Addr) error {
	if server.IsLoopback() {
		return nil
	}
	routesMu.Lock()
	defer routesMu.Unlock()
	way, err := routeTo(server)
	if err != nil {
		return err
	}
	again := way.Protocol == serverRoutes
	if again {
		// The route was added for an earlier connection. The box's network may have changed since.
		if err := netlink.RouteDel(&way); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove the former route to %s: %w", server, err)
		}
		if way, err = routeTo(server); err != nil {
			return err
		}
	}
	own, err := isOwnRoute(way)
	if err != nil || !own {
		return err
	}
	foreign, err := routeWithoutOwn(server)
	if err != nil || foreign == nil {
		return err
	}
	if !again {
		slog.Warn("a route to pods or services covers a server of the cluster, bypassing it", "server", server, "route", way.Dst)
	}
	foreign.Dst = &net.IPNet{IP: server.AsSlice(), Mask: net.CIDRMask(server.BitLen(), server.BitLen())}
	foreign.Protocol, foreign.Priority = serverRoutes, DefaultMetric(server)
	if err := netlink.RouteReplace(foreign); err != nil {
		return fmt.Errorf("route %s around the cluster's own routes: %w", server, err)
	}
	return nil
}

// DefaultMetric returns the metric that the kernel assigns to a route without one: 1024 for IPv6. A
// route must have this metric to be found again.
func DefaultMetric(a netip.Addr) int {
	if a.Is6() {
		return 1024
	}
	return 0
}

// routeTo returns the route to an address.
func routeTo(to netip.Addr) (netlink.Route, error) {
	found, err := netlink.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{FIBMatch: true})
	if err != nil || len(found) == 0 {
		return netlink.Route{}, fmt.Errorf("look up the route to %s: %w", to, err)
	}
	return found[0], nil
}

// isOwnRoute reports whether a route is Skiff's, or uses one of its links.
func isOwnRoute(r netlink.Route) (bool, error) {
	if slices.Contains(ownRoutes, r.Protocol) {
		return true, nil
	}
	if r.Type == unix.RTN_LOCAL || linkOf(&r) == 0 {
		return false, nil
	}
	link, err := netlink.LinkByIndex(linkOf(&r))
	if err != nil {
		return false, fmt.Errorf("find the link of the route %s: %w", r.Dst, err)
	}
	return strings.HasPrefix(link.Attrs().Name, linkPrefix), nil
}

// routeWithoutOwn returns the route to an address that the box would use without Skiff's own
// routes, nil if there is none.
func routeWithoutOwn(to netip.Addr) (best *netlink.Route, err error) {
	family := netlink.FAMILY_V4
	if to.Is6() {
		family = netlink.FAMILY_V6
	}
	routes, err := Dump(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(family, &netlink.Route{Table: unix.RT_TABLE_MAIN}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	length := -1
	for i := range routes {
		r := &routes[i]
		prefix, ok := PrefixOf(r.Dst)
		if !ok { // the default route may have no destination
			prefix = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
			if to.Is6() {
				prefix = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
			}
		}
		if r.Type != unix.RTN_UNICAST || !prefix.Contains(to) || prefix.Bits() < length || prefix.Bits() == length && r.Priority >= best.Priority {
			continue
		}
		if own, err := isOwnRoute(*r); err != nil || own {
			continue // or its link is being removed
		}
		best, length = r, prefix.Bits()
	}
	return best, nil
}

// RemoveServerRoutes removes the routes that DirectDialer has added.
func RemoveServerRoutes() error {
	list, err := Dump(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Protocol: serverRoutes}, netlink.RT_FILTER_PROTOCOL)
	})
	if err != nil {
		return fmt.Errorf("list routes: %w", err)
	}
	var errs []error
	for i := range list {
		if err := netlink.RouteDel(&list[i]); err != nil && !errors.Is(err, unix.ESRCH) {
			errs = append(errs, fmt.Errorf("remove route to %s: %w", list[i].Dst, err))
		}
	}
	return errors.Join(errs...)
}
