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
	Ports map[int32]uint16

	t     *translator
	class object
	// invalid is why it is not accepted.
	invalid   *Problem
	listeners []*listener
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
		g := &Gateway{Object: from, HasLoadBalancer: t.LoadBalancers, Ports: map[int32]uint16{}, t: t, class: class.object}
		g.invalid = cmp.Or(class.invalid, g.checkSpec())
		for i := range from.Spec.Listeners {
			g.listeners = append(g.listeners, t.newListener(g, &from.Spec.Listeners[i]))
		}
		for _, l := range g.listeners {
			l.findConflict()
		}
		for _, l := range g.listeners {
			if l.isUsable() {
				l.invalid = t.bind(l)
			}
		}
		t.out.Gateways = append(t.out.Gateways, g)
	}
}

// checkSpec also reads the addresses.
func (g *Gateway) checkSpec() *Problem {
	spec := &g.Object.Spec
	if spec.Infrastructure != nil && spec.Infrastructure.ParametersRef != nil {
		return problem(gatewayv1.GatewayReasonInvalidParameters, "Skiff has no parameters: remove spec.infrastructure.parametersRef")
	}
	if spec.TLS != nil && (spec.TLS.Frontend != nil || spec.TLS.Backend != nil) {
		return problem(gatewayv1.GatewayReasonInvalid, "Client certificates are not supported; to serve without them, remove spec.tls")
	}
	for _, a := range spec.Addresses {
		ip, err := netip.ParseAddr(a.Value)
		if ptr.Deref(a.Type, gatewayv1.IPAddressType) != gatewayv1.IPAddressType || err != nil && a.Value != "" {
			return problem(gatewayv1.GatewayReasonUnsupportedAddress, "Only addresses of type IPAddress are supported")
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
	if g.HasLoadBalancer {
		if l.port = t.targetPort(GatewayPort{g.Object.Namespace, g.Object.Name, public}); l.port == 0 {
			return unavailable("The Gateways of the cluster have too many ports")
		}
	} else if slices.Contains(t.ReservedPorts, public) || public >= firstTargetPort && public <= lastTargetPort || public >= grant.FirstNodePort && public <= grant.LastNodePort {
		return unavailable("Port %d is reserved for the nodes", public)
	} else if _, open := t.out.Ports[l.port]; !open && !t.IsOpen(public) {
		if why := grant.Listener(public, t.IsBalanced); why != "" {
			return unavailable("Port %d is not available on the nodes: %s", public, why)
		}
	}
	want := ingressconfig.Port{Number: l.port, Public: uint16(public), TLS: l.isTLS(), StrictSNI: l.isTLS(), Exclusive: g.HasLoadBalancer}
	if has, taken := t.out.Ports[l.port]; !taken {
		t.out.Ports[l.port] = want
	} else if has.TLS != want.TLS {
		return unavailable("An Ingress or an older Gateway uses port %d with a different protocol", public)
	}
	g.Ports[public] = l.port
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
	d := t.newDraft(g.Object.Namespace)
	for _, l := range g.listeners {
		if !l.isUsable() {
			continue
		}
		if !g.HasLoadBalancer && !t.mayUse(g.object(), l.host, g.Object.Namespace) {
			continue // its routes may still have the host, as guests
		}
		// The certificate is the same on all addresses.
		if l.automatic && g.HasLoadBalancer && !t.mayUse(g.object(), l.host, g.Object.Namespace) {
			l.automatic, l.unresolved = false, problem(gatewayv1.ListenerReasonInvalidCertificateRef, "Skiff provides no certificate for a host of another namespace; see the events of the Gateway")
		}
		h := ingressconfig.Host{Binding: ingressconfig.Binding{Port: l.port, Host: l.host}, Isolated: l.host != "" && l.spec.Protocol != gatewayv1.TLSProtocolType}
		for _, c := range l.certificates {
			h.Certificates = append(h.Certificates, t.use(c))
		}
		if l.automatic {
			h.Certificates = append(h.Certificates, t.automatic(g.object(), l.host, true)...)
		}
		d.addHost(h)
		// A stream that is terminated has the certificate of its listener.
		for _, h.Host = range l.streamHosts {
			d.addHost(h)
		}
	}
	if err := t.commit(g.Object.Namespace, d); err != nil {
		g.invalid = problem(gatewayv1.GatewayReasonInvalid, "The Gateway is ignored, because "+err.Error())
	}
}

// maxAddresses is the limit of the API.
const maxAddresses = 16

// Status returns the status of a Gateway that has these addresses. unreachable is why it has none, or lacks some that it asks for.
func (g *Gateway) Status(addresses []string, unreachable *Problem) gatewayv1.GatewayStatus {
	t, old := g.t, &g.Object.Status
	var status gatewayv1.GatewayStatus
	accepted := condition(gatewayv1.GatewayConditionAccepted, g.invalid)
	if g.invalid == nil && slices.ContainsFunc(g.listeners, func(l *listener) bool { return l.invalid != nil }) {
		accepted.Reason, accepted.Message = string(gatewayv1.GatewayReasonListenersNotValid), "See the conditions of the listeners"
		if !slices.ContainsFunc(g.listeners, func(l *listener) bool { return l.invalid == nil }) {
			accepted.Status = metav1.ConditionFalse
		}
	}
	if g.invalid != nil || len(g.Ports) == 0 {
		addresses, unreachable = nil, problem(gatewayv1.GatewayReasonInvalid, "The Gateway has no valid listener, or is not accepted")
	}
	unprogrammed := unreachable
	if i := slices.IndexFunc(g.listeners, func(l *listener) bool { return l.closed != nil }); i >= 0 && unreachable == nil {
		unprogrammed = unprotected(g.listeners[i].closed)
	}
	status.Conditions = t.conditions(g.Object, old.Conditions, accepted, condition(gatewayv1.GatewayConditionProgrammed, unprogrammed))
	for _, a := range addresses[:min(len(addresses), maxAddresses)] {
		kind := gatewayv1.IPAddressType
		if _, err := netip.ParseAddr(a); err != nil {
			kind = gatewayv1.HostnameAddressType
		}
		status.Addresses = append(status.Addresses, gatewayv1.GatewayStatusAddress{Type: &kind, Value: a})
	}
	for _, l := range g.listeners {
		var before []metav1.Condition
		if i := slices.IndexFunc(old.Listeners, func(s gatewayv1.ListenerStatus) bool { return s.Name == l.spec.Name }); i >= 0 {
			before = old.Listeners[i].Conditions
		}
		status.Listeners = append(status.Listeners, gatewayv1.ListenerStatus{
			Name: l.spec.Name, SupportedKinds: l.kinds, AttachedRoutes: l.attached, Conditions: t.conditions(g.Object, before, l.conditions(unreachable)...),
		})
	}
	return status
}
