package clusterinfo

import (
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// DefaultServiceCIDR is the name of the ServiceCIDR for the configured ranges (KEP-1880).
const DefaultServiceCIDR = "kubernetes"

// RangesOf returns the ranges of a ServiceCIDR.
func RangesOf(c *networkingv1.ServiceCIDR) (list []netip.Prefix) {
	for _, text := range c.Spec.CIDRs {
		if p, err := netip.ParsePrefix(text); err == nil {
			list = append(list, p.Masked())
		}
	}
	return list
}

// AddedServiceCIDRs returns the ranges in which services can have addresses besides the configured
// ones, sorted: those that are ready, or are being deleted and still in use.
func AddedServiceCIDRs(configured []netip.Prefix, all []*networkingv1.ServiceCIDR) (added []netip.Prefix) {
	for _, c := range all {
		ready := meta.FindStatusCondition(c.Status.Conditions, networkingv1.ServiceCIDRConditionReady)
		if ready == nil || ready.Status != metav1.ConditionTrue && ready.Reason != networkingv1.ServiceCIDRReasonTerminating {
			continue
		}
		for _, p := range RangesOf(c) {
			if HasFamily(configured, p.Addr()) && !Within(configured, p) {
				added = append(added, p)
			}
		}
	}
	slices.SortFunc(added, netip.Prefix.Compare)
	return slices.Compact(added)
}
