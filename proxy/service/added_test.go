package service_test

import (
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/proxy/service"
)

func TestAddedRanges(t *testing.T) {
	prefixes := func(texts ...string) (list []netip.Prefix) {
		for _, text := range texts {
			list = append(list, netip.MustParsePrefix(text))
		}
		return list
	}
	far := &corev1.Node{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "198.51.100.1"}}}}
	r := service.Reserve(service.Ranges{
		PodCIDRs: prefixes("10.42.0.0/16"), Networks: prefixes("192.0.2.0/25"),
		Added: prefixes("10.99.0.0/16", "10.40.0.0/14", "192.0.2.0/24", "198.51.100.0/24"),
	}, []*corev1.Node{far}, nil)
	if got := r.Exclusive(); !slices.Equal(got, prefixes("10.99.0.0/16")) {
		t.Errorf("exclusive are %v", got)
	}
	for _, c := range []struct {
		field   service.Field
		address string
		refused bool
	}{
		{service.ClusterIPs, "10.99.0.1", false},
		{service.ExternalIPs, "10.99.0.1", true},
		{service.ClusterIPs, "10.42.0.1", true},
		{service.ClusterIPs, "192.0.2.7", true},
		{service.LoadBalancerIngress, "192.0.2.7", false},
		{service.ClusterIPs, "192.0.2.200", false},
		{service.ClusterIPs, "198.51.100.7", false},
	} {
		why := r.Refuse(c.field, service.Frontend{Addr: netip.MustParseAddr(c.address), Protocol: service.UDP, Port: 53})
		if (why != "") != c.refused {
			t.Errorf("%+v: %q", c, why)
		}
	}
}
