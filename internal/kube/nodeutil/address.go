// Package nodeutil has helpers for Node objects.
package nodeutil

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// HasAddress reports whether an address is one of the node's own.
func HasAddress(n *corev1.Node, ip netip.Addr) bool {
	return slices.ContainsFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool {
		have, err := netip.ParseAddr(a.Address)
		// A host name may look like another box's address.
		return a.Type != corev1.NodeHostName && err == nil && have.Unmap() == ip.Unmap()
	})
}

// HasPodAddress reports whether an address is in one of the node's pod CIDRs.
func HasPodAddress(n *corev1.Node, ip netip.Addr) bool {
	return slices.ContainsFunc(n.Spec.PodCIDRs, func(block string) bool {
		p, err := netip.ParsePrefix(block)
		return err == nil && p.Contains(ip.Unmap())
	})
}
