package ingress

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"skiff/internal/network/connlimit"
	"skiff/internal/protocol/ingressconfig"
)

// exchange is a request and its response.
type exchange struct {
	s    *server
	t    *table
	port ingressconfig.Port
	w    http.ResponseWriter
	r    *http.Request

	// peer is the other end of the connection. client differs from it if that is a trusted proxy.
	peer, client netip.Addr
	proxied      bool
	// origin is what source ranges judge in place of client.
	origin origin
	// scheme is the one that the client has used.
	scheme string
	// host is in lower case and has no port. path is decoded and normalized. query is parsed on demand.
	host, path string
	query      url.Values
	// regexpSteps is an upper bound for the work that regular expressions have needed.
	regexpSteps int
	hops        int

	// match and route are nil if there is none. backend is nil until it is chosen.
	match   *match
	route   *route
	backend *ingressconfig.Backend
	status  int
	changes
}

// maxURILength is nginx's limit. It also limits the time for regular expressions.
const maxURILength = 8 << 10

// ServeHTTP implements http.Handler.
func (l *listener) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	t := l.s.table.Load()
	x := &exchange{s: l.s, t: t, port: t.ports[l.port], w: w, r: r}
	defer x.record(time.Now())
	x.handle()
}

// handle passes a request through all steps. Each one returns true if it has responded.
func (x *exchange) handle() {
	x.identifyClient(x.t.proxiesOf(x.port))
	if x.rejectAtPort() || x.rejectMalformed() || x.rejectLoop() || x.answerChallenge() || x.rejectMisdirected() {
		return
	}
	if x.match = x.t.find(x); x.match == nil {
		x.fail(http.StatusNotFound, "No Ingress or route matches this host and path.")
		return
	}
	if x.route = x.match.route; len(x.route.TrustedProxies) > 0 {
		x.identifyClient(x.route.TrustedProxies)
	}
	if x.rejectParameters() || x.rejectClient(x.route.Access) {
		return
	}
	if !x.s.requests.take(x.client, x.route.Source.Namespace) {
		x.w.Header().Set("Retry-After", "1")
		x.fail(http.StatusServiceUnavailable, "There are too many unfinished requests from this client, or to this application.")
		return
	}
	defer x.s.requests.release(x.client, x.route.Source.Namespace)
	defer connlimit.Exempt(x.r)()
	if x.redirectToHTTPS() || x.requireCertificate() || x.answerPreflight() || x.applyFilters() || x.failWith(x.route.Error) || x.redirect() || x.rejectLargeBody() {
		return
	}
	if x.backend = pickBackend(x.route.Backends); x.backend == nil {
		x.failWith(&ingressconfig.Error{Status: http.StatusInternalServerError, Message: "the rule has no backend"})
	} else if !x.failWith(x.backend.Error) {
		x.forward()
	}
}

// rejectAtPort applies the source ranges of the load balancer. They may be meant for a trusted proxy, or for its clients.
func (x *exchange) rejectAtPort() bool {
	return x.port.Access.Restricts() && !x.t.admits(x.port, x.connection().socket) && x.rejectClient(x.port.Access)
}

// rejectMalformed sets the host and the path. net/http has already rejected ambiguous framing, and encodes each
// request anew for the backend.
func (x *exchange) rejectMalformed() bool {
	r := x.r
	// net/http hides whether there was also a Content-Length, or a Transfer-Encoding in HTTP/1.0. A proxy in
	// front may then disagree about where the next request begins (RFC 9112, 6.1).
	if len(r.TransferEncoding) > 0 || !r.ProtoAtLeast(1, 1) {
		x.w.Header().Set("Connection", "close")
	}
	if r.URL.Path == "" && r.URL.Opaque == "" && r.Method != http.MethodConnect {
		r.URL.Path = "/" // GET http://host
	}
	switch {
	case r.Method == http.MethodConnect:
		x.fail(http.StatusMethodNotAllowed, "This is not a forward proxy.")
	case len(r.RequestURI) > maxURILength:
		x.fail(http.StatusRequestURITooLong, fmt.Sprintf("The limit is %d bytes.", maxURILength))
	case !strings.HasPrefix(r.URL.Path, "/") || strings.ContainsRune(r.URL.Path, 0) || isAmbiguous(r.URL.Path):
		x.fail(http.StatusBadRequest, "The path is invalid.")
	default:
		x.host, x.path = hostOf(r.Host), normalize(r.URL)
		return false
	}
	return true
}

// hostOf returns the name in a Host header.
func hostOf(header string) string {
	return strings.ToLower(strings.TrimSuffix((&url.URL{Host: header}).Hostname(), "."))
}

// answerChallenge responds to the validation of a pending http-01 challenge. Other ACME clients get their requests as usual.
func (x *exchange) answerChallenge() bool {
	for _, c := range x.t.challenges {
		if c.Path == x.path && c.Host == x.host {
			x.respond(http.StatusOK, c.Response)
			return true
		}
	}
	return false
}

func (x *exchange) rejectLargeBody() bool {
	if limit := x.route.MaxBodySize; limit > 0 && x.r.ContentLength > limit {
		x.failTooLarge()
		return true
	}
	return false
}

func (x *exchange) failTooLarge() {
	x.fail(http.StatusRequestEntityTooLarge, fmt.Sprintf("The limit is %d bytes.", x.route.MaxBodySize))
}

// failWith responds with an error of the route, unless it is nil.
func (x *exchange) failWith(e *ingressconfig.Error) bool {
	if e != nil {
		x.fail(e.Status, fmt.Sprintf("%s: %s.", x.route.Source, e.Message))
	}
	return e != nil
}

func (x *exchange) fail(status int, reason string) {
	x.respond(status, fmt.Sprintf("%d %s\n\n%s\n", status, http.StatusText(status), reason))
}

// respond writes a response of the proxy itself.
func (x *exchange) respond(status int, text string) {
	header := x.w.Header()
	if text != "" {
		header.Set("Content-Type", "text/plain; charset=utf-8")
		header.Set("X-Content-Type-Options", "nosniff")
	}
	x.writeHeader(status)
	_, _ = x.w.Write([]byte(text)) // the client may be gone
}

// writeHeader begins a response that does not come from the backend.
func (x *exchange) writeHeader(status int) {
	if x.r.ContentLength != 0 && x.r.ProtoMajor == 1 { // net/http reads the rest of a small body first
		_ = http.NewResponseController(x.w).SetReadDeadline(time.Now().Add(time.Second))
	}
	x.status = status
	x.w.WriteHeader(status)
}

func (x *exchange) record(begin time.Time) {
	var source ingressconfig.Source
	if x.route != nil {
		source = x.route.Source
	}
	took := time.Since(begin)
	x.t.stats[source].observe(x.status, took)
	if log := x.s.cfg.Logger; log.Enabled(x.r.Context(), slog.LevelDebug) {
		log.Debug("ingress request", "client", x.client, "method", x.r.Method, "host", x.host, "path", x.path, "status", x.status, "ms", took.Milliseconds())
	}
}
