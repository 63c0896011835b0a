package servicecidr

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/protocol/clusterinfo"
)

// Reasons why a range is not ready.
const (
	reasonFamily  = "FamilyNotConfigured"
	reasonOverlap = "Overlap"
)

// readiness returns the Ready condition of an added range.
func (r *reconciler) readiness(c *networkingv1.ServiceCIDR) (metav1.Condition, error) {
	notReady := func(reason, format string, args ...any) (metav1.Condition, error) {
		return metav1.Condition{Type: networkingv1.ServiceCIDRConditionReady, Status: metav1.ConditionFalse, Reason: reason, Message: fmt.Sprintf(format, args...)}, nil
	}
	ranges := slices.DeleteFunc(clusterinfo.RangesOf(c), func(p netip.Prefix) bool { return !clusterinfo.HasFamily(r.services, p.Addr()) })
	if len(ranges) == 0 {
		return notReady(reasonFamily, "The cluster does not have this IP family; add it to --cluster-cidr and --service-cidr of the servers")
	}
	for _, p := range ranges {
		if i := slices.IndexFunc(r.pods, p.Overlaps); i >= 0 {
			return notReady(reasonOverlap, "%s overlaps the pods' range %s; choose another range", p, r.pods[i])
		}
		if r.inPool(p) {
			return notReady(reasonOverlap, "%s overlaps a pool of --load-balancer-pool; choose another range", p)
		}
	}
	// Nodes report their own addresses, so they must not be able to withdraw a range that is in use.
	if !meta.IsStatusConditionTrue(c.Status.Conditions, networkingv1.ServiceCIDRConditionReady) {
		nodes, err := r.nodes.List(labels.Everything())
		if err != nil {
			return metav1.Condition{}, err
		}
		slices.SortFunc(nodes, func(a, b *corev1.Node) int { return strings.Compare(a.Name, b.Name) })
		for _, n := range nodes {
			for _, a := range n.Status.Addresses {
				if ip, err := netip.ParseAddr(a.Address); err == nil && a.Type != corev1.NodeHostName && clusterinfo.Contains(ranges, ip) {
					return notReady(reasonOverlap, "The range contains the address %s of node %s; choose another range", ip, n.Name)
				}
			}
		}
	}
	return metav1.Condition{Type: networkingv1.ServiceCIDRConditionReady, Status: metav1.ConditionTrue, Message: "Kubernetes Service CIDR is ready"}, nil
}

// enqueueNotReady enqueues the ranges that may become ready because a node has given up an address.
func (r *reconciler) enqueueNotReady(enqueue func(string)) {
	all, _ := r.cidrs.List(labels.Everything()) // a cache does not fail
	for _, c := range all {
		if meta.IsStatusConditionFalse(c.Status.Conditions, networkingv1.ServiceCIDRConditionReady) {
			enqueue(c.Name)
		}
	}
}
