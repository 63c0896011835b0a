package translate

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"skiff/internal/kube/grant"
	"skiff/internal/protocol/ingressconfig"
)

// controlHeaders are those that Gateway API forbids in allowedResponseHeaders, besides framingHeaders.
var controlHeaders = []string{"authority", "expect", "http2-settings", "keep-alive", "proxy-authenticate", "proxy-authorization", "proxy-connection"}

// addExternalAuth implements the filter ExternalAuth (GEP-1494), with Envoy's protocol for HTTP.
func (c *ruleContext) addExternalAuth(r *ingressconfig.Route, f *gatewayv1.HTTPExternalAuthFilter) (err error) {
	if f.ExternalAuthProtocol != gatewayv1.HTTPRouteExternalAuthHTTPProtocol {
		return errors.New("the filter ExternalAuth is only supported with the protocol HTTP")
	}
	var spec gatewayv1.HTTPAuthConfig
	if f.HTTPAuthConfig != nil {
		spec = *f.HTTPAuthConfig
	}
	auth := &ingressconfig.ForwardAuth{
		Protocol: ingressconfig.ExternalAuth, Method: ingressconfig.Variable(ingressconfig.MethodVariable),
		OnlyHeaders: append(convertAll(spec.AllowedRequestHeaders, http.CanonicalHeaderKey), "Authorization"),
	}
	for _, name := range spec.AllowedResponseHeaders {
		if slices.Contains(controlHeaders, strings.ToLower(name)) {
			return fmt.Errorf("the filter ExternalAuth has the header %q, which cannot be set", name)
		}
	}
	if auth.Identity, err = identityOf(spec.AllowedResponseHeaders); err != nil {
		return fmt.Errorf("the filter ExternalAuth %w", err)
	}
	prefix, err := literal(strings.TrimSuffix(spec.Path, "/"))
	if err != nil {
		return fmt.Errorf("the path of the filter ExternalAuth %w", err)
	}
	auth.Host, auth.URI = ingressconfig.Variable(ingressconfig.AuthorityVariable), prefix+ingressconfig.Variable(ingressconfig.URIVariable)
	if f.ForwardBody != nil {
		auth.MaxBody = int64(min(max(0, f.ForwardBody.MaxSize), maxAuthBody))
	}
	if auth.Backend = c.backendRef(gatewayv1.BackendRef{BackendObjectReference: f.BackendRef}); auth.Backend.Error != nil {
		return errors.New("its authentication service cannot be used: " + auth.Backend.Error.Message)
	}
	r.Filters = append(r.Filters, ingressconfig.Filter{ForwardAuth: auth})
	return nil
}

// isMiddleware reports whether a filter names a Middleware of Traefik.
func isMiddleware(f gatewayv1.HTTPRouteFilter) bool {
	return f.ExtensionRef != nil && string(f.ExtensionRef.Group) == grant.TraefikGroups[0] && f.ExtensionRef.Kind == "Middleware"
}
