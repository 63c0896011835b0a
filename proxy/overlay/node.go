package overlay

import (
	"net/netip"
	"slices"
	"strconv"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/clusterinfo"
)

// KeyAnnotation is the annotation with a node's public WireGuard key.
const KeyAnnotation = "skiff.io/wireguard-public-key"

// Node is the overlay's view of a node.
type Node struct {
	Name string
	// Addresses are the addresses at which other nodes reach this one, in order of preference.
	Addresses []netip.Addr
	// PodCIDRs are the node's pod CIDRs.
	PodCIDRs []netip.Prefix
	// PublicKey is the public key of the node's WireGuard link, "" if it is not published yet.
	PublicKey string
	// MTU is the MTU of the node's pods, 0 if it is the usual one; see MTUAnnotation.
	MTU int
	// Created is the creation time of the Node object, in Unix time.
	Created int64
}

// nodeOf converts a Node object. It ignores invalid addresses and CIDRs, and loopback addresses,
// which a box without a network has.
func nodeOf(o *corev1.Node) Node {
	n := Node{Name: o.Name, Created: o.CreationTimestamp.Unix()}
	if mtu, err := strconv.ParseUint(o.Annotations[MTUAnnotation], 10, 16); err == nil {
		n.MTU = int(mtu)
	}
	if key, err := wgtypes.ParseKey(o.Annotations[KeyAnnotation]); err == nil {
		n.PublicKey = key.String()
	}
	if n.Addresses = addressesOf(o, corev1.NodeInternalIP); n.Addresses == nil {
		n.Addresses = addressesOf(o, corev1.NodeExternalIP) // a machine of a cloud without a private network
	}
	blocks := o.Spec.PodCIDRs
	if len(blocks) == 0 && o.Spec.PodCIDR != "" {
		blocks = []string{o.Spec.PodCIDR}
	}
	for _, b := range blocks {
		if p, err := netip.ParsePrefix(b); err == nil {
			n.PodCIDRs = append(n.PodCIDRs, p.Masked())
		}
	}
	return n
}

// in returns the node without a second pod CIDR of a family that the ranges lack. Nodes can get one
// before this process has learned of the new family.
func (n Node) in(ranges []netip.Prefix) Node {
	if len(n.PodCIDRs) == 2 && !clusterinfo.HasFamily(ranges, n.PodCIDRs[1].Addr()) {
		n.PodCIDRs = n.PodCIDRs[:1]
	}
	return n
}

func (n Node) equal(o Node) bool {
	return n.Name == o.Name && n.Created == o.Created && n.MTU == o.MTU && n.PublicKey == o.PublicKey && slices.Equal(n.Addresses, o.Addresses) && slices.Equal(n.PodCIDRs, o.PodCIDRs)
}

// isComplete reports whether the node has an address and a pod CIDR, so that its pods can be
// reached.
func (n Node) isComplete() bool { return len(n.Addresses) > 0 && len(n.PodCIDRs) > 0 }

// address returns the address at which the node from reaches n. It has the same family as the first
// address of from, and is invalid if n has no such address.
func (n Node) address(from Node) netip.Addr {
	for _, a := range n.Addresses {
		if len(from.Addresses) > 0 && a.Is4() == from.Addresses[0].Is4() {
			return a
		}
	}
	return netip.Addr{}
}

// source returns the address of n's overlay link in the family of a block. It is the network
// address of n's pod CIDR, which no pod has.
func (n Node) source(block netip.Prefix) netip.Addr {
	for _, b := range n.PodCIDRs {
		if b.Addr().Is4() == block.Addr().Is4() {
			return b.Addr()
		}
	}
	return netip.Addr{}
}

func addressesOf(o *corev1.Node, kind corev1.NodeAddressType) (all []netip.Addr) {
	for _, a := range o.Status.Addresses {
		if addr, err := netip.ParseAddr(a.Address); err == nil && a.Type == kind && !addr.IsLoopback() {
			all = append(all, addr.Unmap())
		}
	}
	return all
}
