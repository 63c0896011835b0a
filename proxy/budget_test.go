package proxy

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/internal/kube/informers"
	"skiff/proxy/nft/nfttest"
	"skiff/proxy/service"
)

// large returns a service with a number of ports and endpoints.
func large(key string, number, ports, endpoints int) (*corev1.Service, *discoveryv1.EndpointSlice) {
	namespace, name, _ := strings.Cut(key, "/")
	s, eps := svc(name, fmt.Sprint("10.43.1.", number)), slice(name, name)
	s.Namespace, eps.Namespace, s.Spec.Ports, eps.Ports = namespace, namespace, nil, nil
	for i := range int32(ports) {
		s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{Name: fmt.Sprint("p", i), Port: 1 + i, Protocol: corev1.ProtocolTCP})
		eps.Ports = append(eps.Ports, discoveryv1.EndpointPort{Name: new(fmt.Sprint("p", i)), Port: new(1 + i)})
	}
	for i := range endpoints {
		eps.Endpoints = append(eps.Endpoints, discoveryv1.Endpoint{Addresses: []string{fmt.Sprintf("10.42.%d.%d", i/250, 1+i%250)}})
	}
	return s, eps
}

func TestBudget(t *testing.T) {
	r, err := newProxier(service.Node{Name: "n1"}, ranges, informers.New(fake.NewClientset(), informers.Options{}), &nfttest.Fake{}, newMetrics(nil))
	if err != nil {
		t.Fatal(err)
	}
	if err := r.reset(); err != nil {
		t.Fatal(err)
	}
	warned := map[string]bool{}
	r.warn = func(o *corev1.ObjectReference, _, _ string) { warned[o.Namespace+"/"+o.Name] = true }
	set := func(key string, number, ports, endpoints int) {
		s, eps := large(key, number, ports, endpoints)
		_, _ = r.services.GetIndexer().Update(s), r.slices.GetIndexer().Update(eps)
		r.mark(key)
	}
	expect := func(what string, want map[string]int) {
		t.Helper()
		for _, apply := range []func() error{r.sync, r.reset} {
			if err := apply(); err != nil {
				t.Fatal(err)
			}
			for key, ports := range want {
				if got := len(r.compiled[key]); got != ports {
					t.Errorf("%s: %s has rules for %d ports, want %d", what, key, got, ports)
				}
			}
		}
	}
	set("a/game", 1, 1000, 20)
	set("a/web", 2, 3, 5000)
	expect("large services", map[string]int{"a/game": 1000, "a/web": 3})
	set("a/product", 3, 1000, 1000)
	set("b/other", 4, 1000, 100)
	expect("a product", map[string]int{"a/game": 1000, "a/web": 3, "a/product": 108, "b/other": 1000})
	set("a/new", 5, 10, 1000)
	expect("a cheaper service comes first", map[string]int{"a/new": 10, "a/product": 98})
	set("a/game", 1, 1, 0)
	expect("there is room again", map[string]int{"a/product": 124})
	if len(warned) != 1 || !warned["a/product"] {
		t.Errorf("there are events for %v", warned)
	}
}
