package overlay

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"skiff/internal/protocol/clusterinfo"
)

// Node objects determine where this box sends packets, and nodes can write a part of their own
// object. A node must not be able to divert the traffic of others:
//
//   - A pod CIDR must be one that the cluster's controller can allocate, and must not belong to an
//     older node.
//   - An address only determines where packets for the node's own pods go.
//   - A WireGuard key is useless without the private key; see planner.wireguard.

// filterNodes removes the pod CIDRs and addresses that nodes must not have. It returns one-line
// problems only for pod CIDRs: nodes write their addresses themselves, and must not be able to fill
// the logs of others.
func (p planner) filterNodes(nodes []Node) (accepted []Node, problems []string) {
	slices.SortFunc(nodes, func(a, b Node) int { return cmp.Or(cmp.Compare(a.Created, b.Created), cmp.Compare(a.Name, b.Name)) })
	taken := map[netip.Prefix]string{}
	for _, b := range p.self.PodCIDRs {
		taken[b] = p.self.Name
	}
	for _, n := range nodes {
		n.Addresses = slices.DeleteFunc(slices.Clone(n.Addresses), func(a netip.Addr) bool { return !p.mayBeNodeAddress(a) })
		n.PodCIDRs = slices.DeleteFunc(slices.Clone(n.PodCIDRs), func(b netip.Prefix) bool {
			why := p.rejectReason(b, taken)
			if why == "" {
				taken[b] = n.Name
				return false
			}
			problems = append(problems, fmt.Sprintf("pods of node %s in %s cannot be reached: %s", n.Name, b, why))
			return true
		})
		accepted = append(accepted, n)
	}
	return accepted, problems
}

// rejectReason returns why a node must not have a pod CIDR, "" if it may.
func (p planner) rejectReason(b netip.Prefix, taken map[netip.Prefix]string) string {
	if !clusterinfo.IsPodCIDR(p.clusterCIDRs, b) {
		return "it is not in the cluster's pod range"
	}
	if owner, ok := taken[b]; ok { // all have the same size, so different ones do not overlap
		return fmt.Sprintf("it belongs to node %s", owner)
	}
	for _, l := range p.underlay.Links {
		if slices.ContainsFunc(l.Prefixes, b.Overlaps) {
			return fmt.Sprintf("it overlaps the network of this box's link %s", l.Name)
		}
	}
	return ""
}

// mayBeNodeAddress reports whether an address can belong to another node.
func (p planner) mayBeNodeAddress(a netip.Addr) bool {
	if !a.IsGlobalUnicast() || clusterinfo.Contains(p.clusterCIDRs, a) || clusterinfo.Contains(p.serviceCIDRs, a) {
		return false
	}
	return !slices.ContainsFunc(p.underlay.Links, func(l Uplink) bool {
		return slices.ContainsFunc(l.Prefixes, func(own netip.Prefix) bool { return own.Addr() == a })
	})
}
