package service

import (
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
)

// The rules of a service are a product: ports × addresses × endpoints. Their cost is computed from the lengths of
// these lists, before any rule exists. Its unit is one endpoint of one frontend, which is an element in the kernel.
const (
	frontendCost = 6
	// ruleCost is that of a rule of the service's own: the kernel only accepts a few thousand at once.
	ruleCost = 32
	// sharedRanges is how many source ranges of a frontend take as much memory as one unit.
	sharedRanges = 8
	// comparisons is how many take as long as one unit.
	comparisons = 1024
	// parsing is the time to parse an address or range, in comparisons.
	parsing = 64
)

// Cost returns the cost of a service's rules.
func Cost(svc *corev1.Service, all []*discoveryv1.EndpointSlice) int {
	_, cost := within(svc, all, NamespaceBudget)
	return int(min(cost, NamespaceBudget+1))
}

// Fit returns the service with as many of its first ports as a budget covers.
func Fit(svc *corev1.Service, all []*discoveryv1.EndpointSlice, budget int) *corev1.Service {
	ports, _ := within(svc, all, int64(budget))
	if ports == len(svc.Spec.Ports) {
		return svc
	}
	fitting := *svc
	fitting.Spec.Ports = svc.Spec.Ports[:ports]
	return &fitting
}

// within returns how many ports a budget covers, and their cost with that of the next one. It takes linear time.
func within(svc *corev1.Service, all []*discoveryv1.EndpointSlice, budget int64) (ports int, cost int64) {
	if Ignored(svc) {
		return len(svc.Spec.Ports), 0
	}
	// searched is what is compared for each port, and endpoints are counted by the port's name and by family.
	var searched int64
	endpoints := map[string][2]int64{}
	for _, p := range svc.Spec.Ports {
		endpoints[p.Name] = [2]int64{}
	}
	for _, slice := range all {
		searched += int64(1 + len(slice.Ports))
		family := 0
		if slice.AddressType != discoveryv1.AddressTypeIPv4 {
			family = 1
		}
		for _, p := range slice.Ports {
			if n, ok := endpoints[ptr.Deref(p.Name, "")]; ok {
				n[family] += int64(len(slice.Endpoints))
				endpoints[ptr.Deref(p.Name, "")] = n
			}
		}
	}
	balancers := int64(len(svc.Status.LoadBalancer.Ingress))
	for i := range svc.Status.LoadBalancer.Ingress {
		searched += parsing + int64(len(svc.Status.LoadBalancer.Ingress[i].Ports))
	}
	if SourceOf(svc) == NodeAddresses {
		balancers = min(2*balancers, maxOwnAddresses)
	}
	families, ranges := int64(len(svc.Spec.ClusterIPs)), int64(len(sourceRanges(svc)))
	cost = balancers * ranges * ruleCost
	// Services share the chain for a number of endpoints, unless they have a timeout of their own.
	timeout, chains := int32(affinity(svc).Seconds()), map[[2]int64]bool{}
	for i, p := range svc.Spec.Ports {
		external := int64(len(svc.Spec.ExternalIPs)) + balancers
		if p.NodePort != 0 {
			external += families
		}
		lists := families + external
		if svc.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal {
			lists += external
		}
		n := endpoints[p.Name]
		cost += (families+external)*frontendCost + lists*max(n[0], n[1]) + balancers*ranges/sharedRanges + families*searched/comparisons
		if timeout != 0 && timeout != corev1.DefaultClientIPServiceAffinitySeconds && !chains[n] {
			cost, chains[n] = cost+4*ruleCost, true
		}
		if cost > budget {
			return i, cost
		}
	}
	return len(svc.Spec.Ports), cost
}

// maxOwnAddresses is how many addresses a node usually forwards for a load balancer that uses those of all nodes.
const maxOwnAddresses = 4
