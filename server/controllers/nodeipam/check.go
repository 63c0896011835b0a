package nodeipam

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// checkCIDRs records an event for pod CIDRs that this controller would not have assigned. They are
// immutable, but a deleted Node registers again and gets new ones.
func (r *reconciler) checkCIDRs(node *corev1.Node) {
	// A further block may be from a server that has been restarted with a second family before this one.
	for _, cidr := range node.Spec.PodCIDRs[:min(len(node.Spec.PodCIDRs), len(r.cidrSets))] {
		if why := r.objection(node, cidr); why != "" {
			r.events.Eventf(node, corev1.EventTypeWarning, "CIDRNotUsable",
				"Other nodes cannot reach the pods in %s: %s. To assign another block, run: kubectl delete node %s", cidr, why, node.Name)
		}
	}
}

// objection returns the reason why a pod CIDR cannot belong to the node, or "" if there is none.
func (r *reconciler) objection(node *corev1.Node, cidr string) string {
	p, err := netip.ParsePrefix(cidr)
	if err != nil {
		return "it is not a valid CIDR"
	}
	if !r.isBlock(p) {
		return "it is not one of the cluster's blocks"
	}
	for _, other := range r.holders(p) {
		if older(other, node) && slices.Contains(other.Spec.PodCIDRs, cidr) {
			return fmt.Sprintf("it belongs to node %s", other.Name)
		}
	}
	return ""
}

// isBlock reports whether p is one of the blocks that this controller assigns.
func (r *reconciler) isBlock(p netip.Prefix) bool {
	return slices.ContainsFunc(r.cidrSets, func(s cidrSet) bool { return s.nodeMaskSize == p.Bits() && s.clusterCIDR.Contains(p.Addr()) })
}

// older determines which node may keep a block that several nodes have. Nodes cannot influence the
// creation time, which the API server sets.
func older(a, b *corev1.Node) bool {
	if a.CreationTimestamp.Equal(&b.CreationTimestamp) {
		return a.Name < b.Name
	}
	return a.CreationTimestamp.Before(&b.CreationTimestamp)
}
