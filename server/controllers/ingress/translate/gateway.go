package translate

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"skiff/internal/kube/grant"
	"skiff/internal/protocol/ingressconfig"
)

// The ports of the nodes to which load balancers forward. They are below those of node ports and of outgoing connections.
const firstTargetPort, lastTargetPort = 10400, 11399

// Gateway is a Gateway of the built-in proxy.
type Gateway struct {
	Object *gatewayv1.Gateway
	// HasLoadBalancer means that it needs a service of that type, with Addresses if there are any. Otherwise it shares the nodes' addresses.
	HasLoadBalancer bool
	Addresses       []netip.Addr
	// Ports has the ports of the nodes by those of the usable listeners.
	Ports map[GatewayPort]uint16
	// ListenerSets are all that name it as their parent.
	ListenerSets []*ListenerSet

	t     *translator
	class object
	// invalid is why it is not accepted, and unresolved why it has no certificate for backends.
	invalid, unresolved *Problem
	certificate         string
	frontends           map[*gatewayv1.FrontendTLSValidation]frontend
	// listeners begins with its own, which those of ListenerSets follow unless they conflict. byPort and byHost have the first ones.
	listeners []*listener
	byPort    map[GatewayPort]*listener
	byHost    map[portHost]*listener
	// selected has the results of its selector for the namespaces of ListenerSets.
	selected map[string]bool
	// unreachable has the ports that its service lacks.
	unreachable map[GatewayPort]*Problem
}

type portHost struct {
	GatewayPort
	host string
}

func (g *Gateway) add(l *listener) {
	port, host := l.gatewayPort(), l.portHost(l.host)
	g.listeners, g.byHost[host] = append(g.listeners, l), cmp.Or(g.byHost[host], l)
	if routeKinds[l.spec.Protocol] != nil {
		g.byPort[port] = cmp.Or(g.byPort[port], l)
	}
}

func (g *Gateway) ownListeners() []*listener { return g.listeners[:len(g.Object.Spec.Listeners)] }

// Forwarded returns the part of Ports that needs a service of type LoadBalancer. That is all with HasLoadBalancer, and otherwise
// those for TCP and UDP: a load balancer knows how to share the ports of the nodes with their programs, such as sshd.
func (g *Gateway) Forwarded() map[GatewayPort]uint16 {
	ports := maps.Clone(g.Ports)
	maps.DeleteFunc(ports, func(_ GatewayPort, port uint16) bool { return port < firstTargetPort || port > lastTargetPort })
	return ports
}

// Postpone notes for the statuses why a port cannot be reached yet.
func (g *Gateway) Postpone(p GatewayPort, why *Problem) {
	g.unreachable[p] = problem(gatewayv1.ListenerReasonPending, why.Message)
}

// Refuse notes for the statuses and the warnings that something else has a port on the Gateway's address.
func (g *Gateway) Refuse(p GatewayPort, message string) {
	g.unreachable[p] = problem(gatewayv1.ListenerReasonPortUnavailable, message)
	g.t.warnOf(g.byPort[p].owner, g.unreachable[p])
}

func (g *Gateway) object() object { return object{g.Object, g.Object.APIVersion, "Gateway"} }

// Reference returns the Gateway's reference for events.
func (g *Gateway) Reference() corev1.ObjectReference { return g.object().reference() }

// acceptGateways checks those of the built-in proxy, and gives them ports.
func (t *translator) acceptGateways() {
	classes := t.acceptClasses()
	for _, from := range oldestFirst(t.Gateways) {
		class, ours := classes[from.Spec.GatewayClassName]
		if !ours {
			continue
		}
		g := &Gateway{
			Object: from, HasLoadBalancer: t.LoadBalancers, Ports: map[GatewayPort]uint16{}, t: t, class: class.object,
			frontends: map[*gatewayv1.FrontendTLSValidation]frontend{}, byPort: map[GatewayPort]*listener{}, byHost: map[portHost]*listener{},
			selected: map[string]bool{}, unreachable: map[GatewayPort]*Problem{},
		}
		g.invalid = cmp.Or(class.invalid, g.checkSpec())
		t.resolveOwnCertificate(g)
		for i := range from.Spec.Listeners {
			g.add(t.newListener(g, g.object(), &from.Spec.Listeners[i]))
		}
		for _, l := range g.listeners {
			l.findConflict()
		}
		for _, l := range g.listeners {
			if l.isUsable() {
				l.invalid = t.bind(l)
			}
		}
		t.out.Gateways, t.parents[g.object().source()] = append(t.out.Gateways, g), routeParent{g, g.listeners}
	}
}

// checkSpec also reads the addresses.
func (g *Gateway) checkSpec() *Problem {
	spec := &g.Object.Spec
	if spec.Infrastructure != nil && spec.Infrastructure.ParametersRef != nil {
		return problem(gatewayv1.GatewayReasonInvalidParameters, "Skiff has no parameters: remove spec.infrastructure.parametersRef")
	}
	for _, a := range spec.Addresses {
		ip, err := netip.ParseAddr(a.Value)
		if ptr.Deref(a.Type, gatewayv1.IPAddressType) != gatewayv1.IPAddressType || err != nil && a.Value != "" {
			return problem(gatewayv1.GatewayReasonUnsupportedAddress, "Only addresses of type IPAddress are supported")
		}
		if a.Routability != gatewayv1.GatewayAddressRoutabilityDefault {
			return problem(gatewayv1.GatewayReasonUnsupportedAddress, "Addresses are reachable from outside the cluster: remove their routability")
		}
		if err == nil {
			g.HasLoadBalancer, g.Addresses = true, append(g.Addresses, ip)
		}
	}
	return nil
}

// bind gives a listener a port of the nodes.
func (t *translator) bind(l *listener) *Problem {
	g, public := l.gateway, l.spec.Port
	unavailable := func(format string, args ...any) *Problem {
		return problem(gatewayv1.ListenerReasonPortUnavailable, fmt.Sprintf(format, args...))
	}
	l.port = uint16(public)
	if l.isForwarded() {
		if l.port = t.targetPort(l.gatewayPort()); l.port == 0 {
			return unavailable("The Gateways of the cluster have too many ports")
		}
	} else if slices.Contains(t.ReservedPorts, public) || public >= firstTargetPort && public <= lastTargetPort || public >= grant.FirstNodePort && public <= grant.LastNodePort {
		return unavailable("Port %d is reserved for the nodes", public)
	} else if _, open := t.out.Ports[l.port]; !open && !t.IsOpen(public) {
		if why := grant.Listener(public, t.IsBalanced); why != "" {
			return unavailable("Port %d is not available on the nodes: %s", public, why)
		}
	}
	want := ingressconfig.Port{Number: l.port, Public: uint16(public), TLS: l.isTLS(), StrictSNI: l.isTLS(), Exclusive: l.isForwarded()}
	if l.takesPort() {
		want.Protocol = corev1.Protocol(l.spec.Protocol)
	}
	if has, taken := t.out.Ports[l.port]; !taken {
		t.out.Ports[l.port] = want
	} else if has.TLS != want.TLS {
		return unavailable("An Ingress or an older Gateway uses port %d with a different protocol", public)
	}
	g.Ports[l.gatewayPort()] = l.port
	return nil
}

// targetPort returns 0 if none is free. It does not reuse one that has just become free, to which a load balancer may still forward.
func (t *translator) targetPort(p GatewayPort) uint16 {
	if port := t.out.TargetPorts[p]; port != 0 {
		return port
	}
	port := t.Previous.TargetPorts[p]
	// Older versions let tenants write the record.
	if _, shared := t.out.Ports[port]; shared || port < firstTargetPort || port > lastTargetPort {
		if t.noTargetPorts {
			return 0
		}
		taken := slices.Concat(slices.Collect(maps.Values(t.Previous.TargetPorts)), slices.Collect(maps.Values(t.out.TargetPorts)))
		for port = firstTargetPort; slices.Contains(taken, port) || slices.Contains(t.ReservedPorts, int32(port)) || t.IsBalanced(int32(port)); port++ {
			if port == lastTargetPort {
				t.noTargetPorts = true
				return 0
			}
		}
	}
	t.out.TargetPorts[p] = port
	return port
}

// addGateway adds the hosts of the listeners, after the routes have been added.
func (t *translator) addGateway(g *Gateway) {
	t.checkOwnAnnotations(g.object())
	if g.invalid != nil {
		t.warn(g.object(), g.invalid.Reason, "%s", g.invalid.Message)
	}
	if err := t.addHosts(g.object(), g.ownListeners()); err != nil {
		g.invalid = problem(gatewayv1.GatewayReasonInvalid, "The Gateway is ignored, because "+err.Error())
	}
	for _, s := range g.ListenerSets {
		t.addListenerSet(s)
	}
}

// addHosts adds those of the listeners of a Gateway or a ListenerSet.
func (t *translator) addHosts(owner object, listeners []*listener) error {
	d := t.newDraft(owner.GetNamespace())
	for _, l := range listeners {
		if l.gateway.invalid == nil && (owner.kind != "Gateway" || l.gateway.validationOf(l.spec.Port) != nil) {
			t.warnOf(owner, cmp.Or(l.invalid, l.unresolved))
		}
		if !l.isUsable() || l.takesPort() {
			continue
		}
		// Like a route, a ListenerSet shares the hosts of the Gateway that has admitted it.
		mayUse := func() bool {
			return t.mayUse(owner, l.host, slices.Compact([]string{owner.GetNamespace(), l.gateway.Object.Namespace})...)
		}
		if !l.isForwarded() && !mayUse() {
			continue // its routes may still have the host, as guests
		}
		// The certificate is the same on all addresses.
		if l.automatic && l.isForwarded() && !mayUse() {
			l.automatic, l.unresolved = false, problem(gatewayv1.ListenerReasonInvalidCertificateRef, "Skiff provides no certificate for a host of another namespace; see the events of the "+owner.kind)
		}
		h := ingressconfig.Host{
			Port: l.port, Host: l.host, Isolated: l.host != "" && l.spec.Protocol != gatewayv1.TLSProtocolType,
			HTTPS: l.spec.Protocol == gatewayv1.HTTPSProtocolType, ClientAuth: l.clientAuth,
		}
		for _, c := range l.certificates {
			h.Certificates = append(h.Certificates, t.use(c))
		}
		if l.automatic {
			h.Certificates = append(h.Certificates, t.automatic(owner, l.host, true)...)
		}
		d.addHost(h)
		// A stream that is terminated has the certificate of its listener.
		for _, h.Host = range l.streamHosts {
			d.addHost(h)
		}
	}
	return t.commit(owner.GetNamespace(), d)
}

// maxAddresses is the limit of the API.
const maxAddresses = 16

// Status returns the status of a Gateway that has these addresses. unreachable is why it has none, or lacks some that it asks for.
func (g *Gateway) Status(addresses []string, unreachable *Problem) gatewayv1.GatewayStatus {
	t, old, own := g.t, &g.Object.Status, g.ownListeners()
	var status gatewayv1.GatewayStatus
	accepted := condition(gatewayv1.GatewayConditionAccepted, g.invalid)
	if g.invalid == nil && slices.ContainsFunc(own, func(l *listener) bool { return l.invalid != nil }) {
		accepted.Reason, accepted.Message = string(gatewayv1.GatewayReasonListenersNotValid), "See the conditions of the listeners"
		if !slices.ContainsFunc(g.listeners, func(l *listener) bool { return l.invalid == nil }) {
			accepted.Status = metav1.ConditionFalse
		}
	}
	if g.invalid != nil || len(g.Ports) == 0 {
		addresses, unreachable = nil, problem(gatewayv1.GatewayReasonInvalid, "The Gateway has no valid listener, or is not accepted")
	}
	programmed := condition(gatewayv1.GatewayConditionProgrammed, cmp.Or(unreachable, firstClosed(own)))
	status.Conditions = t.conditions(g.Object, old.Conditions, append([]metav1.Condition{accepted, programmed}, g.tlsConditions()...)...)
	for _, a := range addresses[:min(len(addresses), maxAddresses)] {
		kind := gatewayv1.IPAddressType
		if _, err := netip.ParseAddr(a); err != nil {
			kind = gatewayv1.HostnameAddressType
		}
		status.Addresses = append(status.Addresses, gatewayv1.GatewayStatusAddress{Type: &kind, Value: a})
	}
	for _, l := range own {
		status.Listeners = append(status.Listeners, l.status(old.Listeners, unreachable))
	}
	if g.Object.Spec.AllowedListeners != nil {
		rejected := func(s *ListenerSet) bool { return s.rejection() != nil }
		status.AttachedListenerSets = new(int32(len(slices.DeleteFunc(slices.Clone(g.ListenerSets), rejected))))
	}
	return status
}

// firstClosed returns nil unless one of the listeners is closed.
func firstClosed(listeners []*listener) *Problem {
	if i := slices.IndexFunc(listeners, func(l *listener) bool { return l.closed != nil }); i >= 0 {
		return unprotected(listeners[i].closed)
	}
	return nil
}
