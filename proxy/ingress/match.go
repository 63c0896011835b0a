package ingress

import (
	"cmp"
	"slices"
	"strings"

	"skiff/internal/order"
	"skiff/internal/protocol/ingressconfig"
)

// route is a compiled route.
type route struct {
	*ingressconfig.Route
	matches []*match
	// users is nil without basic authentication.
	users *users
}

func (r *route) isIngress() bool { return r.Source.Kind == "Ingress" }

// match is a compiled match of a route.
type match struct {
	*ingressconfig.Match
	route          *route
	path           condition
	headers, query []condition
}

type condition struct {
	ingressconfig.Condition
	pattern *pattern
}

// compileRoute passes turn to newUsers.
func compileRoute(from *ingressconfig.Route, turn chan struct{}) (r *route, err error) {
	r = &route{Route: from}
	compile := func(list ...ingressconfig.Condition) (compiled []condition) {
		for _, c := range list {
			one := condition{Condition: c}
			if c.Type == ingressconfig.Regexp && err == nil {
				one.pattern, err = compilePattern(c.Value)
			}
			compiled = append(compiled, one)
		}
		return compiled
	}
	for i := range from.Matches {
		m := &from.Matches[i]
		r.matches = append(r.matches, &match{Match: m, route: r, path: compile(m.Path)[0], headers: compile(m.Headers...), query: compile(m.Query...)})
	}
	if from.BasicAuth != nil {
		r.users = newUsers(from.BasicAuth.Users, turn)
	}
	return r, err
}

// byPrecedence implements the order in the documentation of HTTPRouteRule.Matches, which includes that of Ingress paths.
func byPrecedence(a, b *match) int {
	return cmp.Or(
		order.TrueFirst(a.Path.Type == ingressconfig.Exact, b.Path.Type == ingressconfig.Exact),
		cmp.Compare(b.Rank, a.Rank),
		order.TrueFirst(a.Method != "", b.Method != ""),
		cmp.Compare(len(b.headers), len(a.headers)),
		cmp.Compare(len(b.query), len(a.query)),
		cmp.Compare(a.route.Created, b.route.Created),
		strings.Compare(a.route.Source.Namespace, b.route.Source.Namespace),
		strings.Compare(a.route.Source.Name, b.route.Source.Name),
	)
}

func (m *match) matches(x *exchange) bool {
	if !m.path.matches(x, x.path) || m.Method != "" && m.Method != x.r.Method {
		return false
	}
	for i := range m.headers {
		if !slices.ContainsFunc(x.r.Header.Values(m.headers[i].Name), func(value string) bool { return m.headers[i].matches(x, value) }) {
			return false
		}
	}
	if len(m.query) > 0 && x.query == nil {
		x.query = x.r.URL.Query()
	}
	for i := range m.query {
		if values := x.query[m.query[i].Name]; len(values) == 0 || !m.query[i].matches(x, values[0]) {
			return false
		}
	}
	return true
}

func (c *condition) matches(x *exchange, value string) bool {
	switch c.Type {
	case ingressconfig.Exact:
		return value == c.Value
	case ingressconfig.Prefix:
		rest, ok := strings.CutPrefix(value, strings.TrimSuffix(c.Value, "/"))
		return ok && (rest == "" || rest[0] == '/' || rest[0] == ';') // Java ignores what follows a semicolon
	case ingressconfig.StringPrefix:
		return strings.HasPrefix(value, c.Value)
	case ingressconfig.Regexp:
		return x.matchString(c.pattern, value)
	}
	return false
}
