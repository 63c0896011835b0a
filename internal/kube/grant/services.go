package grant

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// The range of node ports.
const (
	FirstNodePort = 30000
	LastNodePort  = 32767
)

// errNotGranted is the error of a port in an entry of a status that Status has not granted.
const errNotGranted = "skiff.io/AddressNotGranted"

// Address returns the address of an entry in a Service's status, if nodes forward it.
func Address(entry *corev1.LoadBalancerIngress) (netip.Addr, bool) {
	a, err := netip.ParseAddr(entry.IP)
	return a, err == nil && (entry.IPMode == nil || *entry.IPMode == corev1.LoadBalancerIPModeVIP)
}

// Status returns what becomes of the entries that a tenant writes into the status of a Service, which was old before.
// New and changed addresses get the ipMode Proxy, which tells every service proxy to leave them alone. They stay in
// the status, because the controller of an external load balancer needs no more than that.
func Status(old *corev1.Service, entries []corev1.LoadBalancerIngress) (granted []corev1.LoadBalancerIngress, changed bool) {
	before := map[string]bool{}
	for i := range old.Status.LoadBalancer.Ingress {
		before[old.Status.LoadBalancer.Ingress[i].String()] = true
	}
	granted = slices.Clone(entries)
	for i := range granted {
		e := &granted[i]
		if e.IP == "" || e.IPMode != nil && *e.IPMode == corev1.LoadBalancerIPModeProxy || before[e.String()] {
			continue
		}
		e.IPMode, e.Ports, changed = new(corev1.LoadBalancerIPModeProxy), nil, true
		if ports := old.Spec.Ports; len(ports) > 0 {
			e.Ports = []corev1.PortStatus{{Port: ports[0].Port, Protocol: ports[0].Protocol, Error: new(errNotGranted)}}
		}
	}
	return granted, changed
}

// Withheld reports whether Status has refused the address of an entry.
func Withheld(entry *corev1.LoadBalancerIngress) bool {
	return len(entry.Ports) > 0 && entry.Ports[0].Error != nil && *entry.Ports[0].Error == errNotGranted
}

// The types of the conditions with which Skiff's own load balancer marks its Services.
const (
	NodeAddressesCondition = "skiff.io/NodeAddresses"
	PoolAddressesCondition = "skiff.io/PoolAddresses"
)

// BuiltIn returns the type of that condition, "" if the status is not one of Skiff's load balancer.
func BuiltIn(svc *corev1.Service) string {
	for i := range svc.Status.Conditions {
		if t := svc.Status.Conditions[i].Type; t == NodeAddressesCondition || t == PoolAddressesCondition {
			return t
		}
	}
	return ""
}

// WholeAddresses returns the addresses that a Service has for whichever ports its spec lists: its external IPs, and
// those from other load balancers. Skiff's own grants each port by itself.
func WholeAddresses(svc *corev1.Service) []netip.Addr {
	addresses := externalIPs(svc)
	if BuiltIn(svc) != "" {
		return addresses
	}
	for i := range svc.Status.LoadBalancer.Ingress {
		if a, ok := Address(&svc.Status.LoadBalancer.Ingress[i]); ok {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

func externalIPs(svc *corev1.Service) (addresses []netip.Addr) {
	if svc.Spec.Type == corev1.ServiceTypeExternalName || svc.Spec.ClusterIP == corev1.ClusterIPNone {
		return nil
	}
	for _, text := range svc.Spec.ExternalIPs {
		if a, err := netip.ParseAddr(text); err == nil {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

type port struct {
	number   int32
	protocol corev1.Protocol
}

func (p port) String() string { return fmt.Sprintf("%d/%s", p.number, p.protocol) }

func portsOf(svc *corev1.Service) map[port]bool {
	ports := make(map[port]bool, len(svc.Spec.Ports))
	for _, p := range svc.Spec.Ports {
		ports[port{p.Port, p.Protocol}] = true
	}
	return ports
}

// Ports decides on the ports that Services get on their WholeAddresses.
type Ports struct {
	// ExternalIPs are the ranges that the administrator has set aside for spec.externalIPs.
	ExternalIPs []netip.Prefix
	// Services returns all Services. It is only called if a port is added.
	Services func() []*corev1.Service
}

// Check returns an error unless a tenant may change a Service from old, which is empty for a new one, to svc.
func (p Ports) Check(old, svc *corev1.Service) error {
	addresses := setOf(WholeAddresses(svc))
	if len(addresses) == 0 {
		return nil
	}
	had, all, added := setOf(WholeAddresses(old)), portsOf(svc), portsOf(svc)
	for before := range portsOf(old) {
		delete(added, before)
	}
	wanted := map[netip.Addr]map[port]bool{}
	for a := range addresses {
		if !had[a] {
			wanted[a] = all
		} else if len(added) > 0 {
			wanted[a] = added
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	for _, a := range externalIPs(svc) {
		if wanted[a] != nil && !contains(p.ExternalIPs, a) {
			return fmt.Errorf("the external IP %s is not in a range of --external-ip-cidr, so only an administrator of the cluster can add ports to it", a)
		}
	}
	for _, other := range p.Services() {
		// A load balancer divides an address among the services of one namespace as it sees fit.
		if other.Namespace != svc.Namespace {
			if a, taken, ok := conflict(other, wanted); ok {
				return fmt.Errorf("port %s of %s belongs to a service in another namespace", taken, a)
			}
		}
	}
	return nil
}

// conflict returns one of the wanted ports that a Service has.
func conflict(svc *corev1.Service, wanted map[netip.Addr]map[port]bool) (netip.Addr, port, bool) {
	for _, a := range WholeAddresses(svc) {
		for i := 0; wanted[a] != nil && i < len(svc.Spec.Ports); i++ {
			if p := (port{svc.Spec.Ports[i].Port, svc.Spec.Ports[i].Protocol}); wanted[a][p] {
				return a, p, true
			}
		}
	}
	for i := range svc.Status.LoadBalancer.Ingress {
		entry := &svc.Status.LoadBalancer.Ingress[i]
		a, ok := Address(entry)
		for _, status := range entry.Ports {
			if p := (port{status.Port, status.Protocol}); ok && status.Error == nil && wanted[a][p] {
				return a, p, true
			}
		}
	}
	return netip.Addr{}, port{}, false
}

// OnNode returns why a Service does not get a port of one of its WholeAddresses that belongs to a node, "" if it does.
// inUse means that a program on the node listens on the port.
func OnNode(number uint16, inUse bool) string {
	switch {
	case number >= FirstNodePort && number <= LastNodePort:
		return "on the addresses of nodes, this port is reserved for node ports"
	case inUse:
		return "a program on the node, or its ingress proxy, listens on this port"
	}
	return ""
}

// Listener returns why a Gateway cannot begin to listen on a port of the nodes, "" if it can. Unlike a load balancer, it would
// not give the port back to a program that restarts, such as sshd, so it gets no system ports but those of the web.
// balanced reports whether a service has the port, and would lose it.
func Listener(number int32, balanced func(int32) bool) string {
	switch {
	case number == 80 || number == 443:
	case number < 1024:
		return "ports below 1024 are for the programs of the nodes; for a load balancer that uses one while it is free, set spec.addresses"
	case balanced(number):
		return "a Service of type LoadBalancer has it"
	}
	return ""
}

func setOf(addresses []netip.Addr) map[netip.Addr]bool {
	set := make(map[netip.Addr]bool, len(addresses))
	for _, a := range addresses {
		set[a] = true
	}
	return set
}

func contains(ranges []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(a) })
}
