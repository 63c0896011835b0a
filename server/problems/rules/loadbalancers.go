package rules

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/workload"
)

// loadBalancers finds Services of that type without an address.
func loadBalancers(c *Cluster) {
	for _, s := range c.Services {
		if s.Spec.Type != corev1.ServiceTypeLoadBalancer || len(s.Status.LoadBalancer.Ingress) > 0 || s.DeletionTimestamp != nil {
			continue
		}
		why := first(s.Status.Conditions, func(c metav1.Condition) bool { return c.Status == metav1.ConditionFalse })
		if why.Reason == "NoNodes" || why.Reason == "" && !c.olderThan(patience, s.CreationTimestamp) { // other rules say why there are none
			continue
		}
		ref := workload.Ref(s)
		c.report(ref, why.LastTransitionTime, critical.Problem("LoadBalancerPending", ref.String()+" has no external address",
			"check that its ports are free, and that load-balancer-pool has an address left").Quoting(why.Message)).affecting(c.selected(ref)...)
	}
}
