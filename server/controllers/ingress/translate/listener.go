package translate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"skiff/internal/kube/grant"
	"skiff/internal/protocol/ingressconfig"
)

// AutomaticCertificatesAnnotation is "true" on a Gateway or a ListenerSet whose listeners get a certificate from Skiff while their Secret is missing.
// Without it, Gateway API requires such a listener to be invalid.
const AutomaticCertificatesAnnotation = "skiff.io/automatic-certificates"

// listener is a listener of a Gateway.
type listener struct {
	gateway *Gateway
	// owner is the Gateway, or one of its ListenerSets.
	owner object
	spec  *gatewayv1.Listener
	host  string
	kinds []gatewayv1.RouteGroupKind
	// selected has the results of its selector for namespaces, which can be large.
	selected map[string]bool
	// port is that of the nodes.
	port uint16

	certificates []userCertificate
	automatic    bool
	clientAuth   *ingressconfig.ClientAuth
	// invalid is why it is not accepted, and conflicted that the reason is another listener. unresolved is why a reference is invalid.
	invalid, unresolved *Problem
	conflicted          bool
	// closed is why its routes respond with an error. It stays usable, so that no other listener gets their requests.
	closed error

	// attached counts its routes. streamHosts are the hosts of those that terminate TLS.
	attached    int32
	streamHosts []string
}

// routeKinds has the kinds of routes for each supported protocol.
var routeKinds = map[gatewayv1.ProtocolType][]gatewayv1.Kind{
	gatewayv1.HTTPProtocolType:  {"HTTPRoute", "GRPCRoute"},
	gatewayv1.HTTPSProtocolType: {"HTTPRoute", "GRPCRoute"},
	gatewayv1.TLSProtocolType:   {"TLSRoute"},
	gatewayv1.TCPProtocolType:   {"TCPRoute"},
	gatewayv1.UDPProtocolType:   {"UDPRoute"},
}

func (t *translator) newListener(g *Gateway, owner object, spec *gatewayv1.Listener) *listener {
	l := &listener{gateway: g, owner: owner, spec: spec, host: string(ptr.Deref(spec.Hostname, "")), selected: map[string]bool{}}
	if routeKinds[spec.Protocol] == nil {
		l.invalid = problem(gatewayv1.ListenerReasonUnsupportedProtocol, "Only HTTP, HTTPS, TLS, TCP and UDP are supported")
	}
	if l.takesPort() {
		l.host = "" // the API ignores it
	}
	l.selectKinds()
	l.closed = t.checkListener(l)
	t.close(owner, l.closed)
	if l.terminates() {
		l.unresolved = cmp.Or(t.resolveCertificates(l), l.unresolved)
		t.resolveClientAuth(l)
	}
	return l
}

// checkListener returns why a listener is closed, or nil.
func (t *translator) checkListener(l *listener) error {
	g, o := l.gateway, l.owner
	errs := []error{t.check(o, o.GetNamespace(), string(l.spec.Name)), t.check(g.object(), g.Object.Namespace, ""), t.check(g.class, g.Object.Namespace, "")}
	for _, option := range slices.Sorted(maps.Keys(ptr.Deref(l.spec.TLS, gatewayv1.ListenerTLSConfig{}).Options)) {
		errs = append(errs, closure(o, string(option), fmt.Sprintf("the TLS option %s is not supported", option)))
	}
	if filters := ptr.Deref(l.spec.Filters, gatewayv1.ListenerFilters{}); len(filters.Requests) > 0 {
		errs = append(errs, closure(o, "filters", fmt.Sprintf("the listener %s has filters, which are only supported in routes", l.spec.Name)))
	}
	const ranges = corev1.AnnotationLoadBalancerSourceRangesKey
	if ptr.Deref(g.Object.Spec.Infrastructure, gatewayv1.GatewayInfrastructure{}).Annotations[ranges] != "" && !l.isForwarded() {
		errs = append(errs, closure(g.object(), ranges, "the source ranges in spec.infrastructure need a Gateway with an address of its own"))
	}
	return cmp.Or(errs...)
}

func (l *listener) selectKinds() {
	add := func(kind gatewayv1.Kind) {
		l.kinds = append(l.kinds, gatewayv1.RouteGroupKind{Group: ptr.To[gatewayv1.Group](gatewayv1.GroupName), Kind: kind})
	}
	supported, wanted := routeKinds[l.spec.Protocol], ptr.Deref(l.spec.AllowedRoutes, gatewayv1.AllowedRoutes{}).Kinds
	for _, kind := range supported {
		if len(wanted) == 0 {
			add(kind)
		}
	}
	for _, k := range wanted {
		if ptr.Deref(k.Group, gatewayv1.GroupName) == gatewayv1.GroupName && slices.Contains(supported, k.Kind) {
			add(k.Kind)
		} else {
			l.unresolved = problem(gatewayv1.ListenerReasonInvalidRouteKinds, fmt.Sprintf("The kind %s is not supported with the protocol %s", k.Kind, l.spec.Protocol))
		}
	}
}

// framing is the same for the protocols that can share a port.
func (l *listener) framing() gatewayv1.ProtocolType {
	if l.spec.Protocol == gatewayv1.HTTPSProtocolType {
		return gatewayv1.TLSProtocolType
	}
	return l.spec.Protocol
}

func (l *listener) isTLS() bool { return l.framing() == gatewayv1.TLSProtocolType }

// takesPort reports whether the protocol has no host names, so that one route gets all traffic to the port.
func (l *listener) takesPort() bool {
	return l.spec.Protocol == gatewayv1.TCPProtocolType || l.spec.Protocol == gatewayv1.UDPProtocolType
}

// isForwarded reports whether the listener is behind the Gateway's service. Otherwise it shares a port of the nodes.
func (l *listener) isForwarded() bool { return l.gateway.HasLoadBalancer || l.takesPort() }

func (l *listener) gatewayPort() GatewayPort {
	return GatewayPort{Namespace: l.gateway.Object.Namespace, Name: l.gateway.Object.Name, Port: l.spec.Port, UDP: l.spec.Protocol == gatewayv1.UDPProtocolType}
}

func (l *listener) portHost(host string) portHost { return portHost{l.gatewayPort(), host} }

// terminates reports whether the listener needs a certificate.
func (l *listener) terminates() bool {
	mode := ptr.Deref(ptr.Deref(l.spec.TLS, gatewayv1.ListenerTLSConfig{}).Mode, gatewayv1.TLSModeTerminate)
	return l.spec.Protocol == gatewayv1.HTTPSProtocolType || l.spec.Protocol == gatewayv1.TLSProtocolType && mode == gatewayv1.TLSModeTerminate
}

// isUsable reports whether the listener can get connections.
func (l *listener) isUsable() bool {
	return l.gateway.invalid == nil && l.invalid == nil && (!l.terminates() || l.automatic || len(l.certificates) > 0)
}

func (t *translator) resolveCertificates(l *listener) (first *Problem) {
	g := l.owner
	mayIssue := cmp.Or(g.GetAnnotations()[AutomaticCertificatesAnnotation], l.gateway.Object.Annotations[AutomaticCertificatesAnnotation]) == "true" && l.host != ""
	refs := ptr.Deref(l.spec.TLS, gatewayv1.ListenerTLSConfig{}).CertificateRefs
	if l.automatic = len(refs) == 0 && mayIssue; len(refs) == 0 && !mayIssue {
		return problem(gatewayv1.ListenerReasonInvalidCertificateRef, "The listener has no certificateRefs")
	}
	for _, ref := range refs {
		namespace := string(ptr.Deref(ref.Namespace, gatewayv1.Namespace(g.GetNamespace())))
		if ptr.Deref(ref.Group, "") != "" || ptr.Deref(ref.Kind, "Secret") != "Secret" {
			first = cmp.Or(first, problem(gatewayv1.ListenerReasonInvalidCertificateRef, "Only Secrets are supported as certificates"))
		} else if err := t.checkGrant(g, "Secret", namespace, string(ref.Name)); err != nil {
			first = cmp.Or(first, problem(gatewayv1.ListenerReasonRefNotPermitted, sentence(err)))
		} else if c, err := t.certificate(g, namespace, string(ref.Name)); err == nil {
			l.certificates = append(l.certificates, c)
		} else if errors.Is(err, errNoSecret) && mayIssue {
			l.automatic = true
		} else {
			first = cmp.Or(first, problem(gatewayv1.ListenerReasonInvalidCertificateRef, sentence(err)))
		}
	}
	return first
}

// checkGrant returns an error unless an object may refer to one of the core API group.
func (t *translator) checkGrant(from object, kind gatewayv1.Kind, namespace, name string) error {
	if namespace == from.GetNamespace() {
		return nil
	}
	source := gatewayv1.ReferenceGrantFrom{Group: gatewayv1.GroupName, Kind: gatewayv1.Kind(from.kind), Namespace: gatewayv1.Namespace(from.GetNamespace())}
	if from.kind == "Ingress" {
		source.Group = networkingv1.GroupName
	}
	if t.grants == nil {
		t.grants = map[string][]gatewayv1.ReferenceGrantSpec{}
		for _, g := range t.ReferenceGrants {
			t.grants[g.Namespace] = append(t.grants[g.Namespace], g.Spec)
		}
	}
	for _, g := range t.grants[namespace] {
		if slices.Contains(g.From, source) && slices.ContainsFunc(g.To, func(to gatewayv1.ReferenceGrantTo) bool {
			return to.Group == "" && to.Kind == kind && (to.Name == nil || string(*to.Name) == name)
		}) {
			return nil
		}
	}
	return fmt.Errorf("no ReferenceGrant allows the reference to the %s %s/%s", kind, namespace, name)
}

// sentence returns an error as the message of a condition.
func sentence(err error) string { return strings.ToUpper(err.Error()[:1]) + err.Error()[1:] }

// findConflict rejects a listener that cannot be told from another one of its Gateway.
func (l *listener) findConflict() {
	for _, other := range l.gateway.listeners {
		if other == l || other.gatewayPort() != l.gatewayPort() || routeKinds[other.spec.Protocol] == nil || l.invalid != nil {
			continue
		}
		if other.framing() != l.framing() {
			l.conflict(gatewayv1.ListenerReasonProtocolConflict, fmt.Sprintf("The listener %s has the same port and a different protocol", other.spec.Name))
		} else if other.host == l.host {
			l.conflict(gatewayv1.ListenerReasonHostnameConflict, fmt.Sprintf("The listener %s has the same port and host name", other.spec.Name))
		}
	}
}

func (l *listener) conflict(reason gatewayv1.ListenerConditionReason, message string) {
	l.conflicted, l.invalid = true, problem(reason, message)
}

// admits reports whether the listener's allowedRoutes include a route.
func (t *translator) admits(l *listener, route object) bool {
	if !slices.ContainsFunc(l.kinds, func(k gatewayv1.RouteGroupKind) bool { return string(k.Kind) == route.kind }) {
		return false
	}
	namespaces := ptr.Deref(ptr.Deref(l.spec.AllowedRoutes, gatewayv1.AllowedRoutes{}).Namespaces, gatewayv1.RouteNamespaces{})
	return t.selects(ptr.Deref(namespaces.From, gatewayv1.NamespacesFromSame), namespaces.Selector, l.selected, l.owner.GetNamespace(), route.GetNamespace())
}

// hostsFor returns the intersection of the listener's host name with those of a route.
func (l *listener) hostsFor(hostnames []gatewayv1.Hostname) (hosts []string) {
	if len(hostnames) == 0 {
		return []string{l.host}
	}
	for _, name := range hostnames {
		if includes(l.host, string(name)) {
			hosts = append(hosts, string(name))
		} else if includes(string(name), l.host) {
			hosts = append(hosts, l.host)
		}
	}
	return hosts
}

// isShadowed reports whether a more specific listener of the Gateway gets the requests for a host.
func (l *listener) isShadowed(host string) bool {
	isTaken := func(pattern string) bool {
		return pattern != l.host && includes(l.host, pattern) && l.gateway.byHost[l.portHost(pattern)] != nil
	}
	for wildcard := range grant.Wildcards(host) {
		if isTaken(wildcard) {
			return true
		}
	}
	return isTaken(host)
}

// includes reports whether all names that inner stands for match outer. Both are a name, a wildcard, or "" for all names.
func includes(outer, inner string) bool {
	suffix, wildcard := strings.CutPrefix(outer, "*")
	return outer == "" || outer == inner || wildcard && strings.HasSuffix(inner, suffix)
}

// status returns that of the listener. old are those of its owner.
func (l *listener) status(old []gatewayv1.ListenerStatus, unreachable *Problem) gatewayv1.ListenerStatus {
	var before []metav1.Condition
	if i := slices.IndexFunc(old, func(s gatewayv1.ListenerStatus) bool { return s.Name == l.spec.Name }); i >= 0 {
		before = old[i].Conditions
	}
	return gatewayv1.ListenerStatus{
		Name: l.spec.Name, SupportedKinds: l.kinds, AttachedRoutes: l.attached, Conditions: l.gateway.t.conditions(l.owner, before, l.conditions(unreachable)...),
	}
}

// conditions returns those of the listener of a Gateway that is not programmed for the given reason, if any.
func (l *listener) conditions(unreachable *Problem) []metav1.Condition {
	var unprogrammed *Problem
	if l.conflicted {
		unprogrammed = l.invalid
	} else if !l.isUsable() {
		unprogrammed = problem(gatewayv1.ListenerReasonInvalid, cmp.Or(l.invalid, l.gateway.invalid, l.unresolved).Message)
	} else if l.closed != nil {
		unprogrammed = unprotected(l.closed)
	} else if why := l.gateway.unreachable[l.gatewayPort()]; why != nil {
		unprogrammed = why
	} else if unreachable != nil {
		unprogrammed = problem(gatewayv1.ListenerReasonPending, unreachable.Message)
	}
	list := []metav1.Condition{
		condition(gatewayv1.ListenerConditionAccepted, l.invalid),
		condition(gatewayv1.ListenerConditionResolvedRefs, l.unresolved),
		condition(gatewayv1.ListenerConditionProgrammed, unprogrammed),
	}
	if l.conflicted {
		list = append(list, metav1.Condition{Type: string(gatewayv1.ListenerConditionConflicted), Status: metav1.ConditionTrue, Reason: l.invalid.Reason, Message: l.invalid.Message})
	}
	return list
}
