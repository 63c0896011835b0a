package hostnet

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// rulePriority comes before Tailscale's rules, which begin at 5210, and after those of VRFs (1000).
const rulePriority = 5200

// PreferMainTable ensures that Skiff's routes to the ranges apply even if a VPN takes all traffic with a
// default route in a table of its own, as a Tailscale exit node does. It adds routing rules that try
// the main table first. Any rule slows down all lookups, so it removes them if there is no such
// route, and those for other ranges.
func PreferMainTable(ranges []netip.Prefix) error {
	wanted, err := captured(ranges)
	if err != nil {
		return err
	}
	rules, err := Dump(func() ([]netlink.Rule, error) { return netlink.RuleList(netlink.FAMILY_ALL) })
	if errors.Is(err, unix.EOPNOTSUPP) {
		return nil // a kernel with only one table
	}
	if err != nil {
		return fmt.Errorf("list routing rules: %w", err)
	}
	var errs []error
	for _, r := range rules {
		to, ok := PrefixOf(r.Dst)
		if !ok || r.Protocol != uint8(ServiceRoutes) {
			continue
		}
		if i := slices.Index(wanted, to); i >= 0 {
			wanted = slices.Delete(wanted, i, i+1)
		} else if err := netlink.RuleDel(ruleTo(to)); err != nil && !errors.Is(err, unix.ENOENT) {
			errs = append(errs, fmt.Errorf("remove the routing rule for %s: %w", to, err))
		}
	}
	for _, to := range wanted {
		if err := netlink.RuleAdd(ruleTo(to)); err != nil && !errors.Is(err, unix.EEXIST) {
			errs = append(errs, fmt.Errorf("add a routing rule for %s: %w", to, err))
		}
	}
	return errors.Join(errs...)
}

// captured returns the ranges that a default route outside of the main table covers.
func captured(ranges []netip.Prefix) (list []netip.Prefix, err error) {
	if len(ranges) == 0 {
		return nil, nil
	}
	routes, err := allRoutes()
	if err != nil {
		return nil, err
	}
	for _, p := range ranges {
		if slices.ContainsFunc(routes, func(r netlink.Route) bool {
			dst, ok := PrefixOf(r.Dst)
			return ok && r.Table != unix.RT_TABLE_MAIN && r.Type == unix.RTN_UNICAST && dst.Bits() < MinNetworkBits && dst.Overlaps(p)
		}) {
			list = append(list, p)
		}
	}
	return list, nil
}

func ruleTo(p netip.Prefix) *netlink.Rule {
	r := netlink.NewRule()
	r.Dst = &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
	r.Priority, r.Table, r.Protocol = rulePriority, unix.RT_TABLE_MAIN, uint8(ServiceRoutes)
	r.SuppressPrefixlen = 0 // the main table's own default route must not bypass the VPN
	return r
}
