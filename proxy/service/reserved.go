package service

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
)

// Ranges are the addresses and ports that are reserved by the cluster's configuration.
type Ranges struct {
	// ServiceCIDRs are the service ranges, and PodCIDRs the pod ranges.
	ServiceCIDRs, PodCIDRs []netip.Prefix
	// Added are further service ranges, from ServiceCIDR objects. Nobody has compared them with the
	// networks of all boxes, so Networks are those of this box that overlap them.
	Added, Networks []netip.Prefix
	// Ports are the host ports that nodes and API servers listen on.
	Ports []corev1.ContainerPort
}

// Reserved determines the frontends that no Service can have, no matter which of its fields
// requests them: packets to them are for the cluster itself, for pods, or for other Services. What
// tenants get is up to package grant; this guards against mistakes of those who grant. It is
// immutable. nil reserves nothing.
type Reserved struct {
	ranges Ranges
	// nodes are the addresses of all nodes and API servers.
	nodes map[netip.Addr]bool
	// reported are those of them that a Node has in its status.
	reported map[netip.Addr]bool
	ports    map[Port]bool
	// exclusive are the added ranges that only have services.
	exclusive []netip.Prefix
}

// Reserve returns the reserved frontends of a cluster with these nodes. apiServers are the endpoint
// slices of the Service default/kubernetes.
func Reserve(ranges Ranges, nodes []*corev1.Node, apiServers []*discoveryv1.EndpointSlice) *Reserved {
	r := &Reserved{ranges: ranges, nodes: map[netip.Addr]bool{}, ports: map[Port]bool{}}
	for _, p := range ranges.Ports {
		r.ports[Port{protocolOf(p.Protocol), uint16(p.HostPort)}] = true
	}
	for _, n := range nodes {
		for _, a := range n.Status.Addresses {
			// Host names are ignored, because they can look like an address.
			if a.Type != corev1.NodeHostName {
				r.addNode(a.Address)
			}
		}
	}
	r.reported = maps.Clone(r.nodes)
	for _, slice := range apiServers {
		for _, p := range slice.Ports {
			if p.Port != nil {
				r.ports[Port{protocolOf(ptr.Deref(p.Protocol, corev1.ProtocolTCP)), uint16(*p.Port)}] = true
			}
		}
		for i := range slice.Endpoints {
			for _, a := range slice.Endpoints[i].Addresses {
				r.addNode(a)
			}
		}
	}
	r.exclusive = slices.DeleteFunc(slices.Clone(ranges.Added), r.hasHosts)
	return r
}

// hasHosts reports whether a range overlaps the addresses of pods, nodes or this box's neighbours.
func (r *Reserved) hasHosts(p netip.Prefix) bool {
	for a := range r.nodes {
		if p.Contains(a) {
			return true
		}
	}
	return slices.ContainsFunc(r.ranges.PodCIDRs, p.Overlaps) || slices.ContainsFunc(r.ranges.Networks, p.Overlaps)
}

// Exclusive returns the added ranges that only have services, so that packets to their other addresses
// can be rejected. Doing that for the other added ranges would cut off hosts.
func (r *Reserved) Exclusive() []netip.Prefix {
	if r == nil {
		return nil
	}
	return r.exclusive
}

// Equal reports whether both reserve the same frontends. They must have the same configured ranges.
func (r *Reserved) Equal(o *Reserved) bool {
	return r != nil && o != nil && maps.Equal(r.nodes, o.nodes) && maps.Equal(r.reported, o.reported) && maps.Equal(r.ports, o.ports) && r.SameRanges(o)
}

// SameRanges reports whether both treat added ranges alike.
func (r *Reserved) SameRanges(o *Reserved) bool {
	return r != nil && o != nil && slices.Equal(r.ranges.Added, o.ranges.Added) && slices.Equal(r.ranges.Networks, o.ranges.Networks) &&
		slices.Equal(r.exclusive, o.exclusive)
}

// IsNode reports whether a node or an API server has an address.
func (r *Reserved) IsNode(a netip.Addr) bool { return r != nil && r.nodes[a] }

// IsReported reports whether a Node has an address in its status.
func (r *Reserved) IsReported(a netip.Addr) bool { return r != nil && r.reported[a] }

// IsNodesPort reports whether nodes or API servers need a port of their addresses.
func (r *Reserved) IsNodesPort(p Port) bool { return r != nil && r.ports[p] }

// External reports whether a Service may request frontends that conflict with addresses of nodes.
func External(svc *corev1.Service) bool {
	return len(svc.Spec.ExternalIPs) > 0 || svc.Spec.Type != corev1.ServiceTypeClusterIP
}

func (r *Reserved) addNode(text string) {
	if a, err := netip.ParseAddr(text); err == nil {
		r.nodes[a.Unmap()] = true
	}
}

// Field is a field of a Service that requests frontends.
type Field string

// The fields that request frontends.
const (
	ClusterIPs          Field = "spec.clusterIPs"
	ExternalIPs         Field = "spec.externalIPs"
	LoadBalancerIngress Field = "status.loadBalancer.ingress"
	NodePorts           Field = "spec.ports.nodePort"
)

// Refuse returns the reason why a Service's field cannot have a frontend, "" if it can.
func (r *Reserved) Refuse(field Field, f Frontend) string {
	if r == nil {
		return ""
	}
	needed := r.ports[Port{f.Protocol, f.Port}]
	contains := func(p netip.Prefix) bool { return p.Contains(f.Addr) }
	switch {
	case field == NodePorts:
		if needed {
			return "this port is reserved for the nodes"
		}
	case !unicast(f.Addr):
		return "it is not a global unicast address"
	case slices.ContainsFunc(r.ranges.ServiceCIDRs, contains), slices.ContainsFunc(r.exclusive, contains):
		// The API server ensures that cluster IPs are unique.
		if field != ClusterIPs {
			return "the address is in the service range"
		}
	case slices.ContainsFunc(r.ranges.PodCIDRs, contains):
		return "the address is in the pod range"
	case field == ClusterIPs && slices.ContainsFunc(r.ranges.Networks, contains):
		return "the address is in a network of this box"
	case needed && r.nodes[f.Addr]:
		return "this port is reserved on the addresses of nodes"
	}
	return ""
}

// unicast reports whether an address is a global unicast address, which identifies the same host
// everywhere.
func unicast(a netip.Addr) bool { return a.IsGlobalUnicast() && !a.Is4In6() && a.Zone() == "" }

// Refusal is a reserved frontend that a Service requests.
type Refusal struct {
	Field    Field
	Frontend Frontend
	Reason   string
}

func (r Refusal) String() string {
	if r.Field == NodePorts {
		return fmt.Sprintf("%s: %d/%s has no effect: %s", r.Field, r.Frontend.Port, r.Frontend.Protocol, r.Reason)
	}
	return fmt.Sprintf("%s: %s has no effect: %s", r.Field, r.Frontend, r.Reason)
}

// Refusals returns the reserved frontends that a Service requests.
func Refusals(reserved *Reserved, svc *corev1.Service) []Refusal {
	_, refused := compile(Node{Reserved: reserved}, Fit(svc, nil, NamespaceBudget), nil)
	return refused
}
