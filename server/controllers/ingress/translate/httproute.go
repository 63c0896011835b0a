package translate

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"skiff/internal/protocol/ingressconfig"
)

func (c *ruleContext) httpRule(from gatewayv1.HTTPRouteRule) ingressconfig.Route {
	r := c.newRule(from.Name)
	if len(from.Matches) == 0 {
		from.Matches = []gatewayv1.HTTPRouteMatch{{}}
	}
	for _, m := range from.Matches {
		c.addMatch(r, httpMatch(m))
	}
	var middlewares []traefikRef
	for _, f := range from.Filters {
		if c.addFilter(r, f); isMiddleware(f) {
			middlewares = append(middlewares, traefikRef{Name: string(f.ExtensionRef.Name)})
		}
	}
	wasOpen := r.Error == nil
	if err := c.addMiddlewares(c.route, nil, r, middlewares); err != nil && wasOpen {
		c.invalid = cmp.Or(c.invalid, unprotected(err))
		c.invalidRules++
	}
	for _, ref := range from.BackendRefs {
		b := c.backendRef(ref.BackendRef)
		for _, f := range ref.Filters {
			if err := addHeaderFilter(&b.Headers, f); err != nil {
				c.reject(r, fmt.Errorf("in a backendRef, %w", err))
			}
		}
		r.Backends = append(r.Backends, b)
	}
	//lint:ignore SA1019 manifests still have it
	if from.SessionPersistence != nil {
		c.reject(r, errors.New("sessionPersistence is not supported"))
	}
	timeouts := ptr.Deref(from.Timeouts, gatewayv1.HTTPRouteTimeouts{})
	if from.Retry != nil {
		r.Retry, r.Timeouts.Request = c.retryOf(from.Retry, duration(timeouts.BackendRequest)), duration(timeouts.Request)
	} else { // there is only one request to a backend, unless that fails at once
		r.Timeouts.Request = cmp.Or(duration(timeouts.BackendRequest), duration(timeouts.Request))
	}
	return *r
}

const (
	// maxRetries and maxBackoff limit what one request costs the proxy, which tenants share. It may not notice that a client
	// with an unread body has left, and the pauses even outlast the route.
	maxRetries     = 10
	maxBackoff     = 5 * time.Second
	defaultBackoff = 25 * time.Millisecond
)

// retryOf implements GEP-1731. timeout is for each attempt.
func (c *ruleContext) retryOf(from *gatewayv1.HTTPRouteRetry, timeout time.Duration) *ingressconfig.Retry {
	retries, backoff := max(0, ptr.Deref(from.Attempts, 1)), cmp.Or(duration(from.Backoff), defaultBackoff)
	if retries > maxRetries || backoff > maxBackoff {
		c.warn(c.route, "RetryLimited", "retry.attempts is limited to %d, and retry.backoff to %s", maxRetries, maxBackoff)
	}
	return &ingressconfig.Retry{
		Retries: min(retries, maxRetries), Backoff: min(backoff, maxBackoff), Timeout: timeout,
		Statuses: convertAll(from.Codes, func(code gatewayv1.HTTPRouteRetryStatusCode) int { return int(code) }),
	}
}

// duration returns 0 for nil. The schema has checked the format.
func duration(d *gatewayv1.Duration) time.Duration {
	parsed, _ := time.ParseDuration(string(ptr.Deref(d, "")))
	return parsed
}

func httpMatch(from gatewayv1.HTTPRouteMatch) ingressconfig.Match {
	path := ptr.Deref(from.Path, gatewayv1.HTTPPathMatch{})
	value, kind := ptr.Deref(path.Value, "/"), ptr.Deref(path.Type, gatewayv1.PathMatchPathPrefix)
	if decoded, err := url.PathUnescape(value); err == nil && kind != gatewayv1.PathMatchRegularExpression {
		value = decoded
	}
	m := prefixMatch(value)
	if kind != gatewayv1.PathMatchPathPrefix {
		m = ingressconfig.Match{Path: compare("", &kind, value), Rank: len(value)}
	}
	m.Method = string(ptr.Deref(from.Method, ""))
	for _, h := range from.Headers {
		m.Headers = addCondition(m.Headers, compare(http.CanonicalHeaderKey(string(h.Name)), h.Type, h.Value))
	}
	for _, q := range from.QueryParams {
		m.Query = addCondition(m.Query, compare(string(q.Name), q.Type, q.Value))
	}
	return m
}

// compare returns the condition for a type of match that is Exact, RegularExpression or nil. A regular expression must match the whole value.
func compare[T ~string](name string, kind *T, value string) ingressconfig.Condition {
	if ptr.Deref(kind, "") == "RegularExpression" {
		return ingressconfig.Condition{Name: name, Type: ingressconfig.Regexp, Value: "^(?:" + value + ")$"}
	}
	return ingressconfig.Condition{Name: name, Type: ingressconfig.Exact, Value: value}
}

// addCondition ignores all but the first condition for a name, as the API requires.
func addCondition(list []ingressconfig.Condition, c ingressconfig.Condition) []ingressconfig.Condition {
	if slices.ContainsFunc(list, func(other ingressconfig.Condition) bool { return other.Name == c.Name }) {
		return list
	}
	return append(list, c)
}

// addMatch rejects the rule if a regular expression is invalid. The paths that it may have meant do not go to another rule.
func (c *ruleContext) addMatch(r *ingressconfig.Route, m ingressconfig.Match) {
	for i, condition := range slices.Concat([]ingressconfig.Condition{m.Path}, m.Headers, m.Query) {
		if condition.Type != ingressconfig.Regexp {
			continue
		}
		if _, err := regexpSize(condition.Value); err != nil {
			if c.reject(r, err); i == 0 {
				m.Path = literalPrefix(strings.TrimLeft(strings.TrimPrefix(condition.Value, "^(?:"), "^"), m.Rank).Path
				continue
			}
			return
		}
	}
	r.Matches = append(r.Matches, m)
}

func (c *ruleContext) addFilter(r *ingressconfig.Route, f gatewayv1.HTTPRouteFilter) {
	switch {
	case f.RequestRedirect != nil:
		to := f.RequestRedirect
		r.Redirect = &ingressconfig.Redirect{
			Status: ptr.Deref(to.StatusCode, http.StatusFound), Scheme: ptr.Deref(to.Scheme, ""), Host: string(ptr.Deref(to.Hostname, "")),
			Port: uint16(ptr.Deref(to.Port, 0)), Path: pathRewrite(to.Path),
		}
	case f.URLRewrite != nil:
		r.Rewrite = ingressconfig.Rewrite{Host: string(ptr.Deref(f.URLRewrite.Hostname, "")), Path: pathRewrite(f.URLRewrite.Path)}
	case f.RequestMirror != nil:
		m := ingressconfig.Mirror{Backend: c.backendRef(gatewayv1.BackendRef{BackendObjectReference: f.RequestMirror.BackendRef})}
		if m.Fraction = float64(ptr.Deref(f.RequestMirror.Percent, 100)) / 100; f.RequestMirror.Fraction != nil {
			m.Fraction = float64(f.RequestMirror.Fraction.Numerator) / float64(max(1, ptr.Deref(f.RequestMirror.Fraction.Denominator, 100)))
		}
		if m.Backend.Error == nil {
			r.Mirrors = append(r.Mirrors, m)
		}
	case f.ExternalAuth != nil:
		if err := c.addExternalAuth(r, f.ExternalAuth); err != nil {
			c.reject(r, err)
		}
	case isMiddleware(f): // see httpRule
	case f.CORS != nil:
		r.CORS = &ingressconfig.CORS{
			Origins: texts(f.CORS.AllowOrigins), Credentials: ptr.Deref(f.CORS.AllowCredentials, false), Methods: texts(f.CORS.AllowMethods),
			Headers: texts(f.CORS.AllowHeaders), ExposeHeaders: texts(f.CORS.ExposeHeaders), MaxAge: int(f.CORS.MaxAge),
		}
	default:
		if err := addHeaderFilter(&r.Headers, f); err != nil {
			c.reject(r, err)
		}
	}
}

func texts[T ~string](list []T) []string {
	return convertAll(list, func(one T) string { return string(one) })
}

func pathRewrite(from *gatewayv1.HTTPPathModifier) *ingressconfig.PathRewrite {
	switch {
	case from == nil:
		return nil
	case from.ReplacePrefixMatch != nil:
		return &ingressconfig.PathRewrite{Type: ingressconfig.Prefix, Value: *from.ReplacePrefixMatch}
	}
	return &ingressconfig.PathRewrite{Type: ingressconfig.Exact, Value: ptr.Deref(from.ReplaceFullPath, "/")}
}

// framingHeaders would let a route desynchronize connections, which it shares with other routes.
var framingHeaders = []string{"Connection", "Content-Length", "Transfer-Encoding", "Upgrade", "Trailer", "Te", "Host"}

func mayChange(c ingressconfig.HeaderChange) bool {
	return !slices.Contains(framingHeaders, http.CanonicalHeaderKey(c.Name)) && httpguts.ValidHeaderFieldValue(c.Add)
}

// addHeaderFilter returns an error for any other filter.
func addHeaderFilter(to *ingressconfig.Headers, f gatewayv1.HTTPRouteFilter) error {
	from, changes := f.RequestHeaderModifier, &to.RequestHeaders
	if from == nil {
		from, changes = f.ResponseHeaderModifier, &to.ResponseHeaders
	}
	if ref := f.ExtensionRef; ref != nil {
		return fmt.Errorf("the filter %s %s is not supported; to serve without it, remove the filter", ref.Kind, ref.Name)
	} else if from == nil {
		return fmt.Errorf("the filter %s is not supported; to serve without it, remove the filter", f.Type)
	}
	var list []ingressconfig.HeaderChange
	for _, name := range from.Remove {
		list = append(list, ingressconfig.HeaderChange{Name: name, Remove: true})
	}
	for i, h := range slices.Concat(from.Set, from.Add) {
		list = append(list, ingressconfig.HeaderChange{Name: string(h.Name), Remove: i < len(from.Set), Add: strings.TrimSpace(h.Value)})
	}
	for _, c := range list {
		if !mayChange(c) {
			return fmt.Errorf("the header %s cannot be changed like this", c.Name)
		}
	}
	*changes = append(*changes, list...)
	return nil
}
