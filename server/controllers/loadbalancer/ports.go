package loadbalancer

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/kube/grant"
	"skiff/proxy/service"
)

// portHolders records which service has each port of an address.
type portHolders map[frontend]*corev1.Service

// frontend is a port of a pool's address or, with allNodes, of the addresses of all nodes.
type frontend struct {
	addr netip.Addr
	port service.Port
}

var allNodes netip.Addr

// keep gives a service the ports of a pool's address that its status shows as working, and that it still asks for.
func (h portHolders) keep(svc *corev1.Service, addr netip.Addr) {
	granted := map[service.Port]bool{}
	for _, ingress := range svc.Status.LoadBalancer.Ingress {
		a, forwarded := grant.Address(&ingress)
		for _, p := range ingress.Ports {
			if forwarded && p.Error == nil && a == addr {
				granted[service.PortOf(p.Protocol, p.Port)] = true
			}
		}
	}
	for _, p := range svc.Spec.Ports {
		if port := service.PortOf(p.Protocol, p.Port); granted[port] {
			h.take(svc, frontend{addr, port})
		}
	}
}

// take gives a port to a service unless another one has it, and returns the holder.
func (h portHolders) take(svc *corev1.Service, f frontend) *corev1.Service {
	if h[f] == nil {
		h[f] = svc
	}
	return h[f]
}
