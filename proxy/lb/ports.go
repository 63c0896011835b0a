package lb

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/proxy/service"
)

// portGrace is how long a port stays with a program that has stopped listening, so that its clients do not
// end up at a service while it restarts, or while the box boots.
const portGrace = 30 * time.Second

// hostPorts tracks which of the ports that load balancers ask for belong to programs on the box.
type hostPorts struct {
	listeners func(service.Protocol) ([]netip.AddrPort, error)
	// used is when a program last listened on each such port. It is nil before the first check.
	used map[service.Port]time.Time
}

// check returns what this node offers to the services. If the sockets cannot be read, no port is free.
func (h *hostPorts) check(now time.Time, node *corev1.Node, services []*corev1.Service) (service.Host, error) {
	if h.used == nil {
		h.used = map[service.Port]time.Time{}
		for _, port := range service.PortsInUse(node) {
			h.used[port] = now
		}
	}
	wanted, protocols := map[service.Port]bool{}, map[service.Protocol]bool{}
	for _, svc := range services {
		for _, p := range svc.Spec.Ports {
			port := service.PortOf(p.Protocol, p.Port)
			wanted[port], protocols[port.Protocol] = true, true
		}
	}
	own := addressesOf(node)
	for protocol := range protocols {
		found, err := h.listeners(protocol)
		if err != nil {
			return service.Host{}, err
		}
		for _, at := range found {
			if at.Addr().IsUnspecified() || slices.Contains(own, at.Addr()) {
				h.used[service.Port{Protocol: protocol, Number: at.Port()}] = now
			}
		}
	}
	maps.DeleteFunc(h.used, func(p service.Port, last time.Time) bool { return !wanted[p] || now.Sub(last) > portGrace })
	maps.DeleteFunc(wanted, func(p service.Port, _ bool) bool { _, used := h.used[p]; return used })
	if len(wanted) == 0 {
		return service.Host{}, nil
	}
	return service.Host{Addresses: own, Free: wanted}, nil
}

// annotation returns the value of service.AnnotationPortsInUse.
func (h *hostPorts) annotation() string {
	var texts []string
	for port := range h.used {
		texts = append(texts, port.String())
	}
	slices.Sort(texts)
	return strings.Join(texts, ",")
}

func addressesOf(n *corev1.Node) (addresses []netip.Addr) {
	for _, reported := range n.Status.Addresses {
		if a, err := netip.ParseAddr(reported.Address); err == nil && reported.Type != corev1.NodeHostName {
			addresses = append(addresses, a)
		}
	}
	return addresses
}
