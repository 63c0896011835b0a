package host

import (
	"net/netip"
	"strings"
)

// Families are the IP families of a network or a cluster, the primary one first.
type Families string

// The combinations of families.
const (
	IPv4      Families = "4"
	IPv6      Families = "6"
	DualStack Families = "46"
	// IPv6First is dual-stack with IPv6 as the primary family.
	IPv6First Families = "64"
)

// choose returns the value for each family.
func choose[T any](f Families, v4, v6 T) (list []T) {
	for _, family := range f {
		if family == '4' {
			list = append(list, v4)
		} else {
			list = append(list, v6)
		}
	}
	return list
}

// Flags returns the flags of a server whose cluster has these families. Pods are in 10.42.0.0/16 and
// fd42::/48, and services in 10.43.0.0/16 and fd43::/112.
func (f Families) Flags() []string {
	return []string{
		"--cluster-cidr", strings.Join(choose(f, "10.42.0.0/16", "fd42::/48"), ","),
		"--service-cidr", strings.Join(choose(f, "10.43.0.0/16", "fd43::/112"), ","),
	}
}

// Addrs returns the host's addresses, one for each family of its network.
func (h *Host) Addrs() []netip.Addr {
	if h.network == nil {
		return []netip.Addr{h.Addr}
	}
	var list []netip.Addr
	for _, p := range h.network.addresses(h.Addr) {
		list = append(list, p.Addr())
	}
	return list
}

// addresses returns all addresses of the host in the network that has the given one. They only differ
// from their network's address in the last byte, which is the same in both families.
func (n *Network) addresses(a netip.Addr) (list []netip.Prefix) {
	number := a.As16()[15]
	for _, p := range n.prefixes {
		bytes := p.Addr().AsSlice()
		bytes[len(bytes)-1] = number
		addr, _ := netip.AddrFromSlice(bytes)
		list = append(list, netip.PrefixFrom(addr, p.Bits()))
	}
	return list
}
