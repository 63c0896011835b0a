package ingressconfig

import (
	"net/netip"
	"time"
)

// Filter is a step of a route that may respond to a request, or change it. It has one field besides Except.
type Filter struct {
	// Except has the clients for which the filter is skipped.
	Except []netip.Prefix `json:"except,omitempty"`

	Access         *Access         `json:"access,omitempty"`
	RateLimit      *RateLimit      `json:"rateLimit,omitempty"`
	BasicAuth      *BasicAuth      `json:"basicAuth,omitempty"`
	ForwardAuth    *ForwardAuth    `json:"forwardAuth,omitempty"`
	Redirect       *FilterRedirect `json:"redirect,omitempty"`
	Path           *PathChange     `json:"path,omitempty"`
	RequestHeaders []HeaderChange  `json:"requestHeaders,omitempty"`
}

// Pattern returns the filter's regular expression, "" if it has none.
func (f *Filter) Pattern() string {
	switch {
	case f.ForwardAuth != nil:
		return f.ForwardAuth.IdentityPattern
	case f.Redirect != nil:
		return f.Redirect.Pattern
	case f.Path != nil:
		return f.Path.Pattern
	}
	return ""
}

// RateLimit is a token bucket for each client, on each node. The routes of a source share equal ones.
type RateLimit struct {
	// Interval is the time in which one token is added.
	Interval time.Duration `json:"interval"`
	Burst    int64         `json:"burst"`
	// Header, if not empty, tells clients apart instead of their addresses. It can be HostHeader.
	Header string `json:"header,omitempty"`
}

// FilterRedirect redirects the requests that do not have Scheme, or else those whose URL matches Pattern.
type FilterRedirect struct {
	Scheme string `json:"scheme,omitempty"`
	Port   uint16 `json:"port,omitempty"`
	// Replacement replaces the first match, as in regexp.Regexp.Expand.
	Pattern     string `json:"pattern,omitempty"`
	Replacement string `json:"replacement,omitempty"`
	Permanent   bool   `json:"permanent,omitempty"`
}

// PathChange replaces the first match of a pattern in the escaped path, as in regexp.Regexp.Expand.
type PathChange struct {
	Pattern     string `json:"pattern"`
	Replacement string `json:"replacement,omitempty"`
	// Header, if not empty, tells the backend what has matched.
	Header string `json:"header,omitempty"`
}

// AuthProtocol says how the response of an authentication service is read.
type AuthProtocol string

const (
	// AuthRequest is nginx's: 2xx allows, 401 and 403 deny, and any other status is a failure.
	AuthRequest AuthProtocol = "nginx"
	// ForwardedAuth is Traefik's: 2xx allows, and any other response goes to the client.
	ForwardedAuth AuthProtocol = "traefik"
	// ExternalAuth is Envoy's: only 200 allows, and any other response goes to the client.
	ExternalAuth AuthProtocol = "envoy"
)

// ForwardAuth asks a service about each request.
type ForwardAuth struct {
	Protocol AuthProtocol `json:"protocol"`
	Subrequest
	Method Template `json:"method"`
	// OnlyHeaders, if not empty, are the client's headers that the service gets. Set adds others.
	OnlyHeaders []string       `json:"onlyHeaders,omitempty"`
	Set         []HeaderSource `json:"set,omitempty"`
	// MaxBody is the size of the largest body in bytes, if the service gets it.
	MaxBody int64 `json:"maxBody,omitempty"`

	// Identity has the headers that the backend gets after a request is allowed, and never from the client. IdentityPattern is
	// the same for the headers of the service's response whose names match it.
	Identity        []HeaderSource `json:"identity,omitempty"`
	IdentityPattern string         `json:"identityPattern,omitempty"`
	// Cookies are the names of those that the service may set for an allowed request, or *.
	Cookies []string `json:"cookies,omitempty"`

	// SignIn is where clients are sent instead of status 401.
	SignIn Template   `json:"signIn,omitempty"`
	Page   *ErrorPage `json:"page,omitempty"`
}

// Subrequest is a request that the proxy makes for one of a client.
type Subrequest struct {
	Backend Backend  `json:"backend"`
	Host    Template `json:"host"`
	// URI is a path, and may have a query.
	URI Template `json:"uri"`
}

// ErrorPage replaces the responses with which an authentication service denies requests.
type ErrorPage struct {
	Subrequest
	// Statuses has ranges of those that are replaced, including both ends. Rewrites has what the client gets instead of some.
	Statuses [][2]int    `json:"statuses"`
	Rewrites map[int]int `json:"rewrites,omitempty"`
}

// HeaderSource sets a header, or removes it if the value is empty.
type HeaderSource struct {
	Name  string   `json:"name"`
	Value Template `json:"value"`
}

// Template is a text with variables in the syntax of os.Expand.
type Template string

// The variables of a Template, which describe the client's request. ${request:NAME} is one of its headers, and ${response:NAME}
// one of the authentication service's response. ${escape:VARIABLE} escapes another variable for a query.
const (
	SchemeVariable = "scheme"
	// HostVariable has no port, and AuthorityVariable has one if the client has named it.
	HostVariable      = "host"
	AuthorityVariable = "authority"
	PortVariable      = "port"
	URIVariable       = "uri"
	URLVariable       = "url"
	MethodVariable    = "method"
	ClientVariable    = "client"
	// StatusVariable is that of the authentication service's response.
	StatusVariable = "status"

	RequestHeaderPrefix  = "request:"
	ResponseHeaderPrefix = "response:"
	EscapePrefix         = "escape:"
)

// Variable returns a template that only has a variable.
func Variable(name string) Template { return Template("${" + name + "}") }
