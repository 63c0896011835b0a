package translate

import (
	"cmp"
	"net/http"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"skiff/internal/protocol/ingressconfig"
)

// grpcRule translates a rule like one of an HTTPRoute, because a call is a request for /SERVICE/METHOD over HTTP/2.
func (c *ruleContext) grpcRule(from gatewayv1.GRPCRouteRule) ingressconfig.Route {
	like := gatewayv1.HTTPRouteRule{Name: from.Name, Filters: convertAll(from.Filters, httpFilter), SessionPersistence: from.SessionPersistence}
	for _, ref := range from.BackendRefs {
		like.BackendRefs = append(like.BackendRefs, gatewayv1.HTTPBackendRef{BackendRef: ref.BackendRef, Filters: convertAll(ref.Filters, httpFilter)})
	}
	r := c.httpRule(like)
	if len(from.Matches) > 0 {
		r.Matches = nil
	}
	for _, m := range from.Matches {
		c.addMatch(&r, grpcMatch(m))
	}
	for i := range r.Backends {
		useGRPC(&r.Backends[i])
	}
	for i := range r.Mirrors {
		useGRPC(&r.Mirrors[i].Backend)
	}
	return r
}

func httpFilter(f gatewayv1.GRPCRouteFilter) gatewayv1.HTTPRouteFilter {
	return gatewayv1.HTTPRouteFilter{
		Type: gatewayv1.HTTPRouteFilterType(f.Type), RequestMirror: f.RequestMirror, ExtensionRef: f.ExtensionRef,
		RequestHeaderModifier: f.RequestHeaderModifier, ResponseHeaderModifier: f.ResponseHeaderModifier,
	}
}

func useGRPC(b *ingressconfig.Backend) {
	if b.Protocol == ingressconfig.HTTPS {
		b.Protocol = ingressconfig.H2
	} else {
		b.Protocol = ingressconfig.H2C
	}
	if b.Error != nil {
		b.Error.Status = http.StatusServiceUnavailable // clients report UNAVAILABLE, as the API requires
	}
}

func grpcMatch(from gatewayv1.GRPCRouteMatch) ingressconfig.Match {
	method := ptr.Deref(from.Method, gatewayv1.GRPCMethodMatch{})
	service, name := ptr.Deref(method.Service, ""), ptr.Deref(method.Method, "")
	var m ingressconfig.Match
	switch exact := ptr.Deref(method.Type, gatewayv1.GRPCMethodMatchExact) == gatewayv1.GRPCMethodMatchExact; {
	case exact && name == "":
		m = prefixMatch(service)
	case exact && service != "":
		m.Path = ingressconfig.Condition{Type: ingressconfig.Exact, Value: "/" + service + "/" + name}
	default: // the name of an exact method has no special characters
		m.Path = ingressconfig.Condition{Type: ingressconfig.Regexp, Value: "^/(?:" + cmp.Or(service, "[^/]+") + ")/(?:" + cmp.Or(name, "[^/]+") + ")$"}
	}
	// The longest service wins, and then the longest method. Both have at most 1024 characters.
	m.Rank = 1 + len(service)<<11 + len(name)
	for _, h := range from.Headers {
		m.Headers = addCondition(m.Headers, compare(http.CanonicalHeaderKey(string(h.Name)), h.Type, h.Value))
	}
	return m
}
