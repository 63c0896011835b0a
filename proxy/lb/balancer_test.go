package lb

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

func TestHasEndpoints(t *testing.T) {
	// A service is named after the node with its endpoint.
	b := &Balancer{cfg: Config{NodeName: "here", Slices: func(key string) []*discoveryv1.EndpointSlice {
		node := strings.TrimPrefix(key, "/")
		return []*discoveryv1.EndpointSlice{{AddressType: discoveryv1.AddressTypeIPv4, Endpoints: []discoveryv1.Endpoint{{
			Addresses: []string{"10.42.0.5"}, NodeName: &node, Conditions: discoveryv1.EndpointConditions{Ready: new(node != "unready")},
		}}}}
	}}}
	for names, want := range map[string]bool{"cluster": true, "here": true, "there": false, "unready": false, "here there": false, "here unready": true} {
		var services []*corev1.Service
		for name := range strings.FieldsSeq(names) {
			svc := &corev1.Service{}
			if svc.Name = name; name != "cluster" {
				svc.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
			}
			services = append(services, svc)
		}
		if got := b.hasEndpoints(services, true); got != want {
			t.Errorf("%s: got %t", names, got)
		}
		if got := b.hasEndpoints(services, false); got != (names == "cluster") {
			t.Errorf("%s, in the other family: got %t", names, got)
		}
	}
}
