package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"testing"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/test/bench/traffic"
	"skiff/test/e2e/host"
)

// services are the services for comparing proxies, created through the API. Each has two endpoints
// of its own and no selector, so that no controller handles it.
type services struct {
	client kubernetes.Interface
	// endpoints has the endpoints of each service.
	endpoints [][2]netip.Addr
	// used is the number of endpoints that have been used.
	used int
}

func newServices(b *testing.B, server *host.Host) *services {
	b.Helper()
	cfg := server.RESTConfig()
	cfg.QPS = -1 // the client must not limit the measured rate
	cfg.ContentType = "application/vnd.kubernetes.protobuf"
	client, err := kubernetes.NewForConfig(cfg)
	if err != nil {
		b.Fatal(err)
	}
	return &services{client: client}
}

// newEndpoints returns two unused endpoints.
func (s *services) newEndpoints() (pair [2]netip.Addr) {
	for i := range pair {
		s.used++
		pair[i] = nth(traffic.Endpoints.Addr(), s.used)
	}
	return pair
}

// nth returns the address n after a.
func nth(a netip.Addr, n int) netip.Addr {
	four := a.As4()
	binary.BigEndian.PutUint32(four[:], binary.BigEndian.Uint32(four[:])+uint32(n))
	return netip.AddrFrom4(four)
}

// first is the address before that of the first service. It is in the default range, after the
// addresses that a server assigns automatically.
var first = netip.MustParseAddr("10.43.64.0")

// servicePort differs from the port of the endpoints.
const servicePort = 80

// address returns the address of a service.
func (s *services) address(i int) netip.AddrPort {
	return netip.AddrPortFrom(nth(first, i+1), servicePort)
}

// direct returns the address of an endpoint without a service.
func direct(endpoint netip.Addr) netip.AddrPort {
	return netip.AddrPortFrom(endpoint, traffic.Port)
}

// spread returns n services that are distributed over all of them, including the last one.
func (s *services) spread(n int) (list []int) {
	n = min(n, len(s.endpoints))
	for i := range n {
		list = append(list, (i+1)*len(s.endpoints)/n-1)
	}
	return list
}

// grow creates services until there are n.
func (s *services) grow(b *testing.B, n int) {
	b.Helper()
	var group errgroup.Group
	group.SetLimit(32)
	for i := len(s.endpoints); i < n; i++ {
		s.endpoints = append(s.endpoints, s.newEndpoints())
		group.Go(func() error { return s.create(b.Context(), i) })
	}
	if err := group.Wait(); err != nil {
		b.Fatalf("make services: %v", err)
	}
}

func name(service int) string { return fmt.Sprintf("svc-%05d", service) }

func (s *services) create(ctx context.Context, i int) error {
	_, err := s.client.CoreV1().Services(namespace).Create(ctx, &corev1.Service{
		Name: name(i),
		Spec: corev1.ServiceSpec{ClusterIP: s.address(i).Addr().String(), Ports: []corev1.ServicePort{{Port: servicePort}}},
	}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	_, err = s.client.DiscoveryV1().EndpointSlices(namespace).Create(ctx, s.slice(i), metav1.CreateOptions{})
	return err
}

// slice returns the endpoint slice of a service.
func (s *services) slice(i int) *discoveryv1.EndpointSlice {
	port, yes := int32(traffic.Port), true
	slice := &discoveryv1.EndpointSlice{
		Name: name(i), Labels: map[string]string{discoveryv1.LabelServiceName: name(i)},
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       []discoveryv1.EndpointPort{{Port: &port}},
	}
	for _, addr := range s.endpoints[i] {
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{
			Addresses: []string{addr.String()}, Conditions: discoveryv1.EndpointConditions{Ready: &yes},
		})
	}
	return slice
}

// replaceEndpoints replaces both endpoints of a service, and returns when the API has stored that.
func (s *services) replaceEndpoints(b *testing.B, i int) {
	b.Helper()
	s.endpoints[i] = s.newEndpoints()
	if _, err := s.client.DiscoveryV1().EndpointSlices(namespace).Update(b.Context(), s.slice(i), metav1.UpdateOptions{}); err != nil {
		b.Fatalf("change the endpoints of a service: %v", err)
	}
}
