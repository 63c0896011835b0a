package ingressconfig

import (
	"net/netip"
	"time"
)

// Source identifies the object that a route comes from.
type Source struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// IsIngress reports whether the source has the rules of Ingresses for hosts, and not those of Gateway API.
func (s Source) IsIngress() bool { return s.Kind == "Ingress" || s.Kind == "IngressRoute" }

func (s Source) String() string { return s.Kind + " " + s.Namespace + "/" + s.Name }

// Route handles the requests to any of its bindings for which any of its matches is true. If several routes
// match, the rules of HTTPRoute decide.
type Route struct {
	Source Source `json:"source"`
	// Via is the namespace of the Gateway that has admitted the source, if it is another one.
	Via string `json:"via,omitempty"`
	// Created is the source's creation time, in seconds since 1970.
	Created  int64     `json:"created"`
	Bindings []Binding `json:"bindings"`
	Matches  []Match   `json:"matches"`
	// ClientAuth applies after RedirectToHTTPS.
	ClientAuth *ClientAuth `json:"clientAuth,omitempty"`

	// AllHosts is for a rule of an IngressRoute without a host. It competes with the routes of all namespaces, and not only its own.
	AllHosts bool `json:"allHosts,omitempty"`
	// TrustedProxies, if there are any, replace those of the port once the route is chosen.
	TrustedProxies []netip.Prefix `json:"trustedProxies,omitempty"`

	// The following apply in this order.
	Access          Access     `json:"access,omitzero"`
	RedirectToHTTPS bool       `json:"redirectToHTTPS,omitempty"`
	CORS            *CORS      `json:"cors,omitempty"`
	Filters         []Filter   `json:"filters,omitempty"`
	BasicAuth       *BasicAuth `json:"basicAuth,omitempty"`
	Error           *Error     `json:"error,omitempty"`
	Redirect        *Redirect  `json:"redirect,omitempty"`
	// MaxBodySize is in bytes, 0 for no limit.
	MaxBodySize int64   `json:"maxBodySize,omitempty"`
	Rewrite     Rewrite `json:"rewrite,omitzero"`
	Headers
	Mirrors  []Mirror  `json:"mirrors,omitempty"`
	Backends []Backend `json:"backends,omitempty"`
	Affinity *Affinity `json:"affinity,omitempty"`
	Timeouts Timeouts  `json:"timeouts,omitzero"`
	Retry    *Retry    `json:"retry,omitempty"`
}

// Retry says when a request is sent again. Without it, up to three endpoints are tried at once after a connection has failed.
type Retry struct {
	// Retries is the number of attempts after the first one.
	Retries int `json:"retries"`
	// Statuses are those of the responses that count as failures.
	Statuses []int `json:"statuses,omitempty"`
	// Backoff is the shortest pause between attempts.
	Backoff time.Duration `json:"backoff,omitempty"`
	// Timeout is for each attempt, including the body of its response. 0 means none.
	Timeout time.Duration `json:"timeout,omitempty"`
}

// MatchType says how a value is compared.
type MatchType string

// Prefix compares whole elements of a path, and StringPrefix characters. Regexp has the syntax of package regexp, and is not anchored.
const (
	Exact        MatchType = "Exact"
	Prefix       MatchType = "Prefix"
	StringPrefix MatchType = "StringPrefix"
	Regexp       MatchType = "Regexp"
)

// Match is true if all its conditions are.
type Match struct {
	// Path is compared with the decoded and normalized path.
	Path Condition `json:"path"`
	// Rank is the length of the path as the user has written it. The highest one wins.
	Rank    int         `json:"rank"`
	Method  string      `json:"method,omitempty"`
	Headers []Condition `json:"headers,omitempty"`
	Query   []Condition `json:"query,omitempty"`
	// Clients differs from the route's Access in that others may get another route.
	Clients Access `json:"clients,omitzero"`
}

// Names with which a condition for a header is for another part of the request.
const (
	HostHeader   = ":authority"
	PathHeader   = ":path"
	MethodHeader = ":method"
)

// Condition compares the path, a header or a query parameter.
type Condition struct {
	Name  string    `json:"name,omitempty"`
	Type  MatchType `json:"type"`
	Value string    `json:"value"`
	// Not negates a condition for a header or a parameter.
	Not bool `json:"not,omitempty"`
}

// Access restricts the clients' addresses. Without Allowed, all are allowed that are not Denied.
type Access struct {
	Allowed []netip.Prefix `json:"allowed,omitempty"`
	Denied  []netip.Prefix `json:"denied,omitempty"`
}

// Restricts reports whether any client may be refused.
func (a Access) Restricts() bool { return len(a.Allowed)+len(a.Denied) > 0 }

// CORS is as in HTTPRoute. Origins may contain one *.
type CORS struct {
	Origins       []string `json:"origins,omitempty"`
	Credentials   bool     `json:"credentials,omitempty"`
	Methods       []string `json:"methods,omitempty"`
	Headers       []string `json:"headers,omitempty"`
	ExposeHeaders []string `json:"exposeHeaders,omitempty"`
	// MaxAge is in seconds.
	MaxAge int `json:"maxAge,omitempty"`
}

// BasicAuth asks for a password (RFC 7617).
type BasicAuth struct {
	Realm string `json:"realm,omitempty"`
	// Users is the content of an htpasswd file.
	Users string `json:"users"`
	// UserHeader, if not empty, tells the backend the user's name. RemoveHeader keeps the password from it.
	UserHeader   string `json:"userHeader,omitempty"`
	RemoveHeader bool   `json:"removeHeader,omitempty"`
}

// Error is a response in place of a backend that cannot be used.
type Error struct {
	Status  int    `json:"status"`
	Message string `json:"message"`
}

// Redirect has a Location, or else the parts in which the location differs from the request's URL.
type Redirect struct {
	Status   int          `json:"status"`
	Location string       `json:"location,omitempty"`
	Scheme   string       `json:"scheme,omitempty"`
	Host     string       `json:"host,omitempty"`
	Port     uint16       `json:"port,omitempty"`
	Path     *PathRewrite `json:"path,omitempty"`
}

// Rewrite changes the request for the backend.
type Rewrite struct {
	Host string       `json:"host,omitempty"`
	Path *PathRewrite `json:"path,omitempty"`
}

// PathRewrite replaces the whole path (Exact) or the matched prefix (Prefix). With Regexp, it replaces the whole path with a
// template, which may refer to the groups of the match as ${1}, and may have a query.
type PathRewrite struct {
	Type  MatchType `json:"type"`
	Value string    `json:"value"`
}

// Headers has changes of headers.
type Headers struct {
	RequestHeaders  []HeaderChange `json:"requestHeaders,omitempty"`
	ResponseHeaders []HeaderChange `json:"responseHeaders,omitempty"`
}

// HeaderChange removes a header, adds a value to it, or both.
type HeaderChange struct {
	Name   string `json:"name"`
	Remove bool   `json:"remove,omitempty"`
	Add    string `json:"add,omitempty"`
}

// Mirror sends a copy of a fraction of the requests, between 0 and 1, to a backend whose responses are ignored.
type Mirror struct {
	Backend  Backend `json:"backend"`
	Fraction float64 `json:"fraction"`
}

// Protocol is what a backend speaks.
type Protocol string

// HTTP is version 1.1, and H2C version 2, without TLS. HTTPS and H2 are the same with TLS, without verification of the certificate.
const (
	HTTP  Protocol = ""
	H2C   Protocol = "h2c"
	HTTPS Protocol = "https"
	H2    Protocol = "h2"
)

// External is a server outside of the cluster.
type External struct {
	// Name is what the leader has looked up, or an address.
	Name      string       `json:"name"`
	Addresses []netip.Addr `json:"addresses"`
	Port      uint16       `json:"port"`
}

// Backend is a port of a service, or an Error.
type Backend struct {
	Namespace string `json:"namespace,omitempty"`
	Service   string `json:"service,omitempty"`
	// Port is the name of the service's port, which may be empty.
	Port     string   `json:"port,omitempty"`
	Protocol Protocol `json:"protocol,omitempty"`
	Error    *Error   `json:"error,omitempty"`
	// External, if not nil, stands in for the service's endpoints.
	External *External `json:"external,omitempty"`
	// Weight is the backend's share of the requests, relative to the others.
	Weight int32 `json:"weight"`
	// TLS, if not nil, takes precedence over what Protocol says about encryption.
	TLS *BackendTLS `json:"tls,omitempty"`
	Headers
}

// Affinity keeps a client with one endpoint by means of a cookie.
type Affinity struct {
	Cookie string `json:"cookie"`
	// MaxAge is in seconds, 0 for a session cookie.
	MaxAge int `json:"maxAge,omitempty"`
	// SameSite is the attribute's value in lower case, if the cookie has it.
	SameSite string `json:"sameSite,omitempty"`
}

// Timeouts are unlimited if they are 0, except for Connect, which has a default.
type Timeouts struct {
	// Connect is for a connection to one endpoint.
	Connect time.Duration `json:"connect,omitempty"`
	// Response is for the response's headers, from the last part of the request's body.
	Response time.Duration `json:"response,omitempty"`
	// Read is for each part of the response's body.
	Read time.Duration `json:"read,omitempty"`
	// Request is for everything.
	Request time.Duration `json:"request,omitempty"`
}
