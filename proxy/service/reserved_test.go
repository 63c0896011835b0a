package service_test

import (
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"skiff/proxy/service"
)

func prefixes(texts ...string) (list []netip.Prefix) {
	for _, t := range texts {
		list = append(list, netip.MustParsePrefix(t))
	}
	return list
}

func reserved() *service.Reserved {
	ranges := service.Ranges{
		ServiceCIDRs: prefixes("10.43.0.0/16", "fd43::/112"), PodCIDRs: prefixes("10.42.0.0/16", "fd42::/56"),
		Ports: []corev1.ContainerPort{{HostPort: 10250}, {HostPort: 8472, Protocol: corev1.ProtocolUDP}},
	}
	node := &corev1.Node{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{
		{Type: corev1.NodeInternalIP, Address: "192.0.2.2"}, {Type: corev1.NodeExternalIP, Address: "2001:db8::2"},
		{Type: corev1.NodeHostName, Address: "203.0.113.1"},
		{Type: corev1.NodeInternalIP, Address: "10.43.0.99"}, // must not become reserved for cluster IPs
	}}}
	return service.Reserve(ranges, []*corev1.Node{node}, []*discoveryv1.EndpointSlice{{
		Ports:     []discoveryv1.EndpointPort{{Port: new(int32(6443))}},
		Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"192.0.2.1"}}},
	}})
}

// TestReserved requests each kind of frontend with each field.
func TestReserved(t *testing.T) {
	outside := []service.Field{service.ExternalIPs, service.LoadBalancerIngress}
	all := append(outside, service.ClusterIPs)
	for _, tc := range []struct {
		frontend string
		protocol service.Protocol
		refused  []service.Field
	}{
		{"192.0.2.1:6443", service.TCP, all}, // an API server
		{"192.0.2.1:10250", service.TCP, all},
		{"192.0.2.2:6443", service.TCP, all},
		{"192.0.2.2:8472", service.UDP, all},
		{"[2001:db8::2]:10250", service.TCP, all},
		{"192.0.2.2:6443", service.UDP, nil},
		{"192.0.2.2:443", service.TCP, nil}, // a load balancer may use the nodes' addresses
		{"203.0.113.1:10250", service.TCP, nil},
		{"10.43.0.10:53", service.UDP, outside}, // the cluster's DNS
		{"10.43.0.99:10250", service.TCP, outside},
		{"[fd43::a]:53", service.UDP, outside},
		{"10.42.3.4:80", service.TCP, all},
		{"[fd42::4]:80", service.TCP, all},
		{"127.0.0.1:6443", service.TCP, all},
		{"[::1]:80", service.TCP, all},
		{"0.0.0.0:22", service.TCP, all}, // represents a node port in rules
		{"[::]:22", service.TCP, all},
		{"169.254.169.254:80", service.TCP, all},
		{"[fe80::1]:80", service.TCP, all},
		{"224.0.0.251:5353", service.UDP, all},
		{"255.255.255.255:67", service.UDP, all},
		{"[::ffff:10.43.0.10]:53", service.UDP, all},
		{"[2001:db8::9%eth0]:80", service.TCP, all},
		{"198.51.100.7:6443", service.TCP, nil},
	} {
		at := netip.MustParseAddrPort(tc.frontend)
		for _, field := range all {
			reason := reserved().Refuse(field, service.Frontend{Addr: at.Addr(), Protocol: tc.protocol, Port: at.Port()})
			if (reason != "") != slices.Contains(tc.refused, field) {
				t.Errorf("%s in %s: refused with reason %q", tc.frontend, field, reason)
			}
		}
	}
	for port, want := range map[uint16]bool{10250: true, 6443: true, 30080: false} {
		f := service.Frontend{Addr: netip.IPv4Unspecified(), Protocol: service.TCP, Port: port}
		if got := reserved().Refuse(service.NodePorts, f) != ""; got != want {
			t.Errorf("node port %d: refused %v, want %v", port, got, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	svc := &corev1.Service{Spec: corev1.ServiceSpec{
		Type: corev1.ServiceTypeLoadBalancer, ClusterIP: "10.43.0.20", ClusterIPs: []string{"10.43.0.20"}, ExternalIPs: []string{"10.43.0.10", "198.51.100.1"},
		Ports: []corev1.ServicePort{{Port: 6443, NodePort: 10250}},
	}}
	svc.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.1"}}
	var got []string
	for _, r := range service.Refusals(reserved(), svc) {
		got = append(got, r.String())
	}
	want := []string{
		"spec.externalIPs: 10.43.0.10:6443/TCP has no effect: the address is in the service range",
		"status.loadBalancer.ingress: 192.0.2.1:6443/TCP has no effect: this port is reserved on the addresses of nodes",
		"spec.ports.nodePort: 10250/TCP has no effect: this port is reserved for the nodes",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%q\nwant\n%q", got, want)
	}
	rules := service.Compile(service.Node{Reserved: reserved()}, svc, nil)
	if len(rules) != 2 {
		t.Errorf("rules are %v, want those of the cluster IP and of 198.51.100.1", rules)
	}
}

// TestEndpointsElsewhere checks that endpoints that are not global unicast addresses are ignored.
func TestEndpointsElsewhere(t *testing.T) {
	svc := &corev1.Service{Spec: corev1.ServiceSpec{ClusterIP: "10.43.0.20", ClusterIPs: []string{"10.43.0.20"}, Ports: []corev1.ServicePort{{Port: 80}}}}
	slice := &discoveryv1.EndpointSlice{AddressType: discoveryv1.AddressTypeIPv4, Ports: []discoveryv1.EndpointPort{{Port: new(int32(6443))}}}
	for _, a := range []string{"127.0.0.1", "0.0.0.0", "169.254.169.254", "224.0.0.1", "10.42.0.5"} {
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{Addresses: []string{a}})
	}
	for f, b := range service.Compile(service.Node{}, svc, []*discoveryv1.EndpointSlice{slice}) {
		if want := []netip.AddrPort{netip.MustParseAddrPort("10.42.0.5:6443")}; !slices.Equal(b.Endpoints, want) {
			t.Errorf("%s leads to %v, want %v", f, b.Endpoints, want)
		}
	}
}

// TestAddressOfAnotherNode checks that only its node forwards an address, because only that knows which ports are free.
func TestAddressOfAnotherNode(t *testing.T) {
	svc := &corev1.Service{Spec: corev1.ServiceSpec{
		Type: corev1.ServiceTypeLoadBalancer, ClusterIP: "10.43.0.20", ClusterIPs: []string{"10.43.0.20"}, ExternalIPs: []string{"192.0.2.2"},
		Ports: []corev1.ServicePort{{Port: 22}, {Port: 30080}},
	}}
	svc.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.2"}}
	if rules := service.Compile(service.Node{Reserved: reserved()}, svc, nil); len(rules) != 2 {
		t.Errorf("rules are %v, want those of the cluster IP", rules)
	}
	if refused := service.Refusals(reserved(), svc); len(refused) != 2 || refused[0].Frontend.Port != 30080 {
		t.Errorf("refusals are %v, want the node port in both fields", refused)
	}
}
