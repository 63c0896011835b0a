package service

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"skiff/internal/protocol/ingressconfig"
)

// Node describes the node for which services are compiled.
type Node struct {
	Name string
	// Zone is the value of the node's label topology.kubernetes.io/zone, "" if there is none.
	Zone string
	// LocalDNS are the addresses on which this node serves DNS itself.
	LocalDNS []netip.Addr
	// IPs are the node's addresses.
	IPs []netip.Addr
	// Reserved determines the frontends that services cannot have.
	Reserved *Reserved
	// Host is what load balancers can use of this node.
	Host Host
}

// LabelProxyName is the label of services that are implemented by another program.
const LabelProxyName = "service.kubernetes.io/service-proxy-name"

// Ignored reports whether a service has no rules, because it has no cluster IP or another program
// implements it.
func Ignored(svc *corev1.Service) bool {
	_, other := svc.Labels[LabelProxyName]
	return other || svc.Spec.ClusterIP == corev1.ClusterIPNone || svc.Spec.ClusterIP == "" || svc.Spec.Type == corev1.ServiceTypeExternalName
}

// Compile returns the rules of one service for its cluster IPs, external IPs, load balancer IPs and
// node ports, except for reserved frontends.
func Compile(node Node, svc *corev1.Service, slices []*discoveryv1.EndpointSlice) Rules {
	rules, _ := compile(node, svc, slices)
	return rules
}

func compile(node Node, svc *corev1.Service, slices []*discoveryv1.EndpointSlice) (rules Rules, refused []Refusal) {
	rules = Rules{}
	if Ignored(svc) {
		return rules, nil
	}
	for i := range svc.Spec.Ports {
		c := compiler{node: node, svc: svc, port: &svc.Spec.Ports[i], rules: rules}
		for _, ip := range svc.Spec.ClusterIPs {
			if addr, err := netip.ParseAddr(ip); err == nil {
				c.family(addr, slices)
			}
		}
		refused = append(refused, c.refused...)
	}
	return rules, refused
}

// compiler compiles one port of a service.
type compiler struct {
	node  Node
	svc   *corev1.Service
	port  *corev1.ServicePort
	rules Rules
	// refused are the reserved frontends that the port requests.
	refused []Refusal
	// localAddrs are the addresses of the port's endpoints on this node.
	localAddrs map[netip.Addr]bool
	// cluster and local are the endpoints for the traffic policies Cluster and Local. serving are
	// the endpoints that existing clients may keep.
	cluster, local, serving []netip.AddrPort
}

// family adds the frontends in the cluster IP's address family.
func (c *compiler) family(clusterIP netip.Addr, all []*discoveryv1.EndpointSlice) {
	eps := endpointsOf(all, c.port.Name, clusterIP.Is4())
	here := func(e *endpoint) bool { return e.node == c.node.Name }
	c.localAddrs = map[netip.Addr]bool{}
	for i := range eps {
		if here(&eps[i]) {
			c.localAddrs[eps[i].at.Addr()] = true
		}
	}
	c.cluster, c.local = usable(eps, c.preferred(eps)), usable(eps, here)
	if protocolOf(c.port.Protocol) == UDP {
		c.serving = addresses(eps, func(e *endpoint) bool { return e.serving })
	}

	if !slices.Contains(c.node.LocalDNS, clusterIP) {
		b := &Backend{Endpoints: c.cluster, Masquerade: MasqueradeOutside}
		if p := c.svc.Spec.InternalTrafficPolicy; p != nil && *p == corev1.ServiceInternalTrafficPolicyLocal {
			b.Endpoints = c.local
		}
		c.add(ClusterIPs, clusterIP, c.port.Port, b)
	}
	for _, ip := range c.svc.Spec.ExternalIPs {
		if addr, err := netip.ParseAddr(ip); err == nil && addr.Is4() == clusterIP.Is4() {
			c.add(ExternalIPs, addr, c.port.Port, c.external())
		}
	}
	for _, addr := range c.loadBalancerAddresses(clusterIP.Is4()) {
		b := c.external()
		b.Sources = c.sources(addr)
		c.add(LoadBalancerIngress, addr, c.port.Port, b)
	}
	if c.port.NodePort != 0 {
		c.add(NodePorts, unspecified(clusterIP), c.port.NodePort, c.external())
	}
}

// external returns the backend for external addresses and node ports. The policy for external
// traffic does not apply to internal traffic, which is treated as if it had passed through a load
// balancer.
func (c *compiler) external() *Backend {
	if c.svc.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal {
		return &Backend{Endpoints: c.local, Internal: c.cluster, Masquerade: MasqueradeNever}
	}
	if c.svc.Labels[ingressconfig.ManagedByLabel] == ingressconfig.ManagedBy && len(c.local) > 0 {
		// Every node of the ingress proxy has all routes, and only this one can know the client.
		return &Backend{Endpoints: c.local, Masquerade: MasqueradeAlways}
	}
	return &Backend{Endpoints: c.cluster, Masquerade: MasqueradeAlways}
}

// sources returns the ranges from which a load balancer's IP accepts packets. If they include the
// node's own addresses, the IP itself is added, because packets from the node to the IP may have
// the IP as their source, too.
func (c *compiler) sources(balancer netip.Addr) (allowed []netip.Prefix) {
	ranges, ownToo := sourceRanges(c.svc), false
	for _, text := range ranges {
		p, err := netip.ParsePrefix(strings.TrimSpace(text))
		if err != nil || p.Addr().Is4() != balancer.Is4() {
			continue
		}
		allowed = append(allowed, p.Masked())
		ownToo = ownToo || slices.ContainsFunc(c.node.IPs, p.Contains)
	}
	if len(ranges) > 0 && (ownToo || len(allowed) == 0) {
		// If all ranges are of the other family, accept only the IP itself.
		allowed = append(allowed, netip.PrefixFrom(balancer, balancer.BitLen()))
	}
	return allowed
}

// add completes a backend and adds it to the rules, unless the frontend is reserved. All frontends
// must be added with this method.
func (c *compiler) add(field Field, addr netip.Addr, port int32, b *Backend) {
	f := Frontend{Addr: addr, Protocol: protocolOf(c.port.Protocol), Port: uint16(port)}
	forward, reason := c.onNode(field, f)
	if reason = cmp.Or(c.node.Reserved.Refuse(field, f), reason); reason != "" {
		c.refused = append(c.refused, Refusal{field, f, reason})
	}
	if reason != "" || !forward {
		return
	}
	switch {
	case len(b.Endpoints) > 0:
	case len(c.cluster) > 0:
		b.Action = Drop
	default:
		b.Action = Reject
	}
	if len(b.Endpoints)+len(b.Internal) > 0 {
		b.Affinity = affinity(c.svc)
	}
	b.LocalAddrs, b.Serving = c.localAddrsOf(b.Endpoints, b.Internal), c.serving
	c.rules[f] = b
}

func (c *compiler) localAddrsOf(lists ...[]netip.AddrPort) (own []netip.Addr) {
	for _, list := range lists {
		for _, ep := range list {
			if c.localAddrs[ep.Addr()] {
				own = append(own, ep.Addr())
			}
		}
	}
	slices.SortFunc(own, netip.Addr.Compare)
	return slices.Compact(own)
}

func affinity(svc *corev1.Service) time.Duration {
	if svc.Spec.SessionAffinity != corev1.ServiceAffinityClientIP {
		return 0
	}
	timeout := corev1.DefaultClientIPServiceAffinitySeconds
	if cfg := svc.Spec.SessionAffinityConfig; cfg != nil && cfg.ClientIP != nil && cfg.ClientIP.TimeoutSeconds != nil {
		timeout = *cfg.ClientIP.TimeoutSeconds
	}
	return time.Duration(timeout) * time.Second
}

func unspecified(like netip.Addr) netip.Addr {
	if like.Is4() {
		return netip.IPv4Unspecified()
	}
	return netip.IPv6Unspecified()
}
