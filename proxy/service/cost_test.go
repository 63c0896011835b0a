package service

import (
	"fmt"
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

// TestCostCoversRules checks for each combination of long lists that what fits is within its budget.
func TestCostCoversRules(t *testing.T) {
	const budget = 20_000
	for long := range 1 << 7 {
		length := func(bit int) int { return 1 + 40*(long>>bit&1) }
		svc := &corev1.Service{Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, ClusterIP: "10.43.0.5", ClusterIPs: []string{"10.43.0.5"}}}
		var ports []discoveryv1.EndpointPort
		for i := range int32(length(0)) {
			svc.Spec.Ports = append(svc.Spec.Ports, corev1.ServicePort{Name: fmt.Sprint(i), Port: 1 + i, NodePort: 30000 + i})
			ports = append(ports, discoveryv1.EndpointPort{Name: new(fmt.Sprint(i)), Port: new(1 + i)})
		}
		for i := range length(1) {
			svc.Spec.ExternalIPs = append(svc.Spec.ExternalIPs, fmt.Sprint("192.0.2.", 1+i))
		}
		for i := range length(2) {
			svc.Status.LoadBalancer.Ingress = append(svc.Status.LoadBalancer.Ingress, corev1.LoadBalancerIngress{IP: fmt.Sprint("198.51.100.", 1+i)})
		}
		for i := range length(3) {
			svc.Spec.LoadBalancerSourceRanges = append(svc.Spec.LoadBalancerSourceRanges, fmt.Sprintf("172.16.%d.0/24", i))
		}
		if length(4) > 1 {
			svc.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
		}
		all := make([]*discoveryv1.EndpointSlice, length(5))
		for i := range all {
			all[i] = &discoveryv1.EndpointSlice{AddressType: discoveryv1.AddressTypeIPv4, Ports: ports}
			for j := range length(6) {
				all[i].Endpoints = append(all[i].Endpoints, discoveryv1.Endpoint{Addresses: []string{fmt.Sprintf("10.42.%d.%d", i, 1+j)}, NodeName: new("n1")})
			}
		}
		fitting, elements := Fit(svc, all, budget), 0
		for _, b := range Compile(Node{Name: "n1", IPs: []netip.Addr{netip.MustParseAddr("203.0.113.1")}}, fitting, all) {
			elements += frontendCost + len(b.Endpoints) + len(b.Internal)
		}
		if cost := Cost(fitting, all); len(fitting.Spec.Ports) > 0 && (elements > cost || cost > budget) {
			t.Errorf("lists %07b: %d elements cost %d", long, elements, cost)
		}
	}
}
