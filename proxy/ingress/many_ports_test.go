package ingress

import (
	"fmt"
	"strings"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"
)

func TestEndpointsOfManyPorts(t *testing.T) {
	for ports, want := range map[int32]int{1: 1000, allEndpointsPorts: 1000, 1000: 16} {
		slice := &discoveryv1.EndpointSlice{AddressType: discoveryv1.AddressTypeIPv4}
		for i := range 1000 {
			slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{Addresses: []string{fmt.Sprintf("10.42.%d.%d", i/250, 1+i%250)}})
		}
		for i := range ports {
			slice.Ports = append(slice.Ports, discoveryv1.EndpointPort{Name: new(fmt.Sprint(i)), Port: new(1 + i)})
		}
		used := map[string]bool{}
		for _, p := range slice.Ports {
			list := selectEndpoints([]*discoveryv1.EndpointSlice{slice}, *p.Name)
			if len(list) != want {
				t.Fatalf("one of %d ports has %d endpoints, want %d", ports, len(list), want)
			}
			for _, e := range list {
				ip, _, _ := strings.Cut(e.address, ":")
				used[ip] = true
			}
		}
		if len(used) != 1000 {
			t.Errorf("%d ports use %d endpoints together, want all", ports, len(used))
		}
	}
}
