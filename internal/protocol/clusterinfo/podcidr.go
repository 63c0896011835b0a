package clusterinfo

import (
	"net/netip"
	"slices"
)

// The prefix lengths of the nodes' pod CIDRs.
const (
	PodCIDRMaskSizeIPv4 = 24
	PodCIDRMaskSizeIPv6 = 64
)

// IsPodCIDR reports whether p can be a node's pod CIDR: it is in one of the ranges for pods, and
// has the size that the cluster assigns to nodes.
func IsPodCIDR(ranges []netip.Prefix, p netip.Prefix) bool {
	bits := PodCIDRMaskSizeIPv4
	if p.Addr().Is6() {
		bits = PodCIDRMaskSizeIPv6
	}
	return p.Bits() == bits && Contains(ranges, p.Addr())
}

// Within reports whether all of p is in one of the ranges.
func Within(ranges []netip.Prefix, p netip.Prefix) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Bits() <= p.Bits() && r.Contains(p.Addr()) })
}

// Contains reports whether an address is in one of the ranges.
func Contains(ranges []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Contains(a) })
}

// HasFamily reports whether one of the ranges has the IP family of an address.
func HasFamily(ranges []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Addr().Is4() == a.Is4() })
}

// Extends reports whether the ranges in now contain those in was, in the same order: they may have
// grown, or gained a second family.
func Extends(now, was []netip.Prefix) bool {
	return len(now) >= len(was) && slices.EqualFunc(now[:len(was)], was, func(n, w netip.Prefix) bool { return Within([]netip.Prefix{n}, w) })
}
