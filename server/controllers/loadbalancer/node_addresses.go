package loadbalancer

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/grant"
	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/clusterinfo"
	"skiff/proxy/service"
	"skiff/server/controllers/reconcile"
)

// maxPortStatuses limits the number of addresses times the number of ports in a service's status, so
// that it can be stored in a cluster of any size.
const maxPortStatuses = 5000

// host is a node whose addresses load balancers can use.
type host struct {
	name string
	// addresses has external addresses before internal ones.
	addresses []netip.Addr
	inUse     []service.Port
}

// hostsOf returns the usable nodes, the oldest first.
func (r *reconciler) hostsOf(nodes []*corev1.Node) (hosts []host) {
	for _, n := range slices.SortedFunc(slices.Values(nodes), byAge) {
		if !isUsable(n) {
			continue
		}
		h := host{name: n.Name, inUse: service.PortsInUse(n)}
		for _, kind := range []corev1.NodeAddressType{corev1.NodeExternalIP, corev1.NodeInternalIP} {
			for _, reported := range n.Status.Addresses {
				if a, err := netip.ParseAddr(reported.Address); reported.Type == kind && err == nil && r.canBeOfNode(a) {
					h.addresses = append(h.addresses, a)
				}
			}
		}
		hosts = append(hosts, h)
	}
	return hosts
}

func isUsable(n *corev1.Node) bool {
	_, excluded := n.Labels[corev1.LabelNodeExcludeBalancers]
	return !excluded && nodeutil.IsReady(n)
}

func (r *reconciler) canBeOfNode(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !a.Is4In6() && a.Zone() == "" && r.cfg.Pools.of(a) == "" &&
		!clusterinfo.Contains(r.ranges.PodCIDRs, a) && !clusterinfo.Contains(r.ranges.ServiceCIDRs, a)
}

// assignNodeAddresses plans the balancers that use the addresses of nodes. They are sorted by age.
// foreign are the services of other load balancers.
func (r *reconciler) assignNodeAddresses(balancers []*balancer, foreign []*corev1.Service, hosts []host, reserved *service.Reserved) error {
	holders := portHolders{}
	for _, b := range balancers {
		for _, p := range grant.HeldOnNodes(b.svc) {
			holders.take(b.svc, frontend{allNodes, service.PortOf(p.Protocol, p.Port)})
		}
	}
	for _, svc := range foreign {
		if slices.ContainsFunc(addressesOf(&svc.Status), reserved.IsReported) {
			for _, p := range svc.Spec.Ports {
				holders.take(svc, frontend{allNodes, service.PortOf(p.Protocol, p.Port)})
			}
		}
	}
	// Earlier versions did not record the ports of a service without an address. They must not go to a service
	// that waits for them.
	settled := func(b *balancer) bool {
		c := conditionOf(b.svc)
		return c.Type == string(service.NodeAddresses) && c.Reason != reasonPortConflict
	}
	for _, first := range []bool{true, false} {
		for _, b := range balancers {
			if settled(b) != first {
				continue
			}
			if err := r.listHosts(b, hosts, r.refusePorts(b, holders, reserved)); err != nil {
				return err
			}
		}
	}
	return nil
}

// refusePorts returns the ports that a service cannot have on any node, with the reasons.
func (r *reconciler) refusePorts(b *balancer, holders portHolders, reserved *service.Reserved) map[service.Port]string {
	refused := map[service.Port]string{}
	for _, p := range b.svc.Spec.Ports {
		port := service.PortOf(p.Protocol, p.Port)
		if reserved.IsNodesPort(port) {
			refused[port] = reasonPortReserved
			continue
		}
		holder := holders.take(b.svc, frontend{allNodes, port})
		// A node port has no other address to go to, so it takes precedence. The API server allocates none that a load
		// balancer holds, unless both ask at the same moment, or that one's namespace has more than its share.
		for _, other := range reconcile.ByIndex[corev1.Service](r.services, byNodePort, port.String()) {
			if other.UID != b.svc.UID {
				holder = other
			}
		}
		if holder != b.svc {
			refused[port] = reasonPortConflict
			b.complain(reasonPortConflict, "port %s of the nodes belongs to %s", port, b.describe(holder))
		}
	}
	// Conflicts come first, because the first problem is the reason of the condition.
	for _, p := range b.svc.Spec.Ports {
		if port := service.PortOf(p.Protocol, p.Port); refused[port] == reasonPortReserved {
			b.complain(reasonPortReserved, "port %s of the nodes is reserved for the cluster itself", port)
		}
	}
	return refused
}

// listHosts lists the addresses of the nodes on which any port of the service works.
func (r *reconciler) listHosts(b *balancer, hosts []host, refused map[service.Port]string) error {
	var all []*discoveryv1.EndpointSlice
	if isLocal(b.svc) {
		var err error
		if all, err = r.slices.EndpointSlices(b.svc.Namespace).List(labels.SelectorFromSet(labels.Set{discoveryv1.LabelServiceName: b.svc.Name})); err != nil {
			return err
		}
	}
	families, hostPorts := familiesOf(b.svc), r.hostPorts(b.svc)
	for _, ipv4 := range families {
		withEndpoints, listed := service.NodesWithEndpoints(all, ipv4), map[netip.Addr]bool{}
		for _, h := range hosts {
			a := h.addressFor(b, ipv4)
			if !a.IsValid() || listed[a] || isLocal(b.svc) && !withEndpoints[h.name] {
				continue
			}
			ingress, working := b.newIngress(a, func(port service.Port) string {
				if refused[port] == "" && hostPorts.inUse(&h, port) {
					b.complain(reasonPortInUse, "port %s is left to a program, the ingress proxy or a pod's host port on the nodes that have one", port)
					return reasonPortInUse
				}
				return refused[port]
			})
			if working > 0 {
				b.ingress, listed[a] = append(b.ingress, ingress), true
			}
			if len(listed)*len(families)*len(b.svc.Spec.Ports) >= maxPortStatuses || len(refused) == len(b.svc.Spec.Ports) {
				break
			}
		}
	}
	explainAbsence(b, hosts)
	if len(b.ingress) == 0 && !slices.ContainsFunc(b.problems, func(p problem) bool { return p.reason == reasonPortInUse }) {
		b.kept = slices.DeleteFunc(slices.Clone(b.svc.Spec.Ports), func(p corev1.ServicePort) bool { return refused[service.PortOf(p.Protocol, p.Port)] != "" })
	}
	return nil
}

// addressFor returns the node's address of a family for a service, an invalid one if it has none, or not
// the requested one.
func (h *host) addressFor(b *balancer, ipv4 bool) netip.Addr {
	requested := ofFamily(b.requested, ipv4)
	switch {
	case !requested.IsValid():
		return ofFamily(h.addresses, ipv4)
	case slices.Contains(h.addresses, requested):
		return requested
	}
	return netip.Addr{}
}

// explainAbsence says why a service lacks addresses of nodes, if its ports are not the reason.
func explainAbsence(b *balancer, hosts []host) {
	for _, a := range b.requested {
		if !slices.ContainsFunc(hosts, func(h host) bool { return slices.Contains(h.addresses, a) }) {
			b.complain(reasonInvalidRequest, "%s is neither in a pool nor the address of a ready node", a)
		}
	}
	switch {
	case len(b.ingress)+len(b.problems) > 0:
	case isLocal(b.svc):
		b.complain(reasonNoNodes, "no node that load balancers may use has a ready endpoint")
	default:
		b.complain(reasonNoNodes, "no node that load balancers may use is ready and has an address of the service's family")
	}
}
