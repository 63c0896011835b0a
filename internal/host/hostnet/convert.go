package hostnet

import (
	"net"
	"net/netip"
)

// AddrOf converts an address of the netlink libraries. The result is invalid for nil, and never IPv4-mapped.
func AddrOf(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}

// InterfaceAddrOf converts an address with the length of its network, and keeps the host bits. It returns false for nil.
func InterfaceAddrOf(n *net.IPNet) (netip.Prefix, bool) {
	if n == nil {
		return netip.Prefix{}, false
	}
	a := AddrOf(n.IP)
	ones, bits := n.Mask.Size()
	if bits > a.BitLen() { // a mask of 16 bytes for IPv4
		ones -= bits - a.BitLen()
	}
	return netip.PrefixFrom(a, ones), a.IsValid()
}

// PrefixOf is like InterfaceAddrOf, but clears the host bits.
func PrefixOf(n *net.IPNet) (netip.Prefix, bool) {
	p, ok := InterfaceAddrOf(n)
	return p.Masked(), ok
}

// IPNet is the inverse of InterfaceAddrOf.
func IPNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
