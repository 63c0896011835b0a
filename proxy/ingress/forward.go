package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"

	"skiff/internal/protocol/ingressconfig"
)

var errNoEndpoints = errors.New("no endpoints")

// statusClientClosed is nginx's status for a request whose client has left. It only appears in metrics.
const statusClientClosed = 499

// forwarding is the state of an exchange with a backend. It provides the hooks of httputil.ReverseProxy.
type forwarding struct {
	*exchange
	// target has the path and the query for the backend. ReverseProxy would drop parameters that Go cannot parse.
	target   url.URL
	watchdog watchdog
	// body is nil if the request has none.
	body *requestBody
	// cookie is the id of the client's endpoint, and chosen that of the one that has responded.
	cookie, chosen string
}

// forward passes the request to an endpoint of the backend, and streams the response.
func (x *exchange) forward() {
	target := *x.r.URL
	if x.rewritePath(&target, x.route.Rewrite.Path); hasDotSegments(target.Path) || isAmbiguous(target.Path) { // as with /static.. for /static(.*)
		x.fail(http.StatusBadRequest, "The path is invalid.")
		return
	}
	timeouts := x.route.Timeouts
	ctx, cancel := context.WithCancelCause(x.r.Context())
	defer cancel(nil)
	if timeouts.Request > 0 {
		var stop func()
		ctx, stop = context.WithTimeout(ctx, timeouts.Request)
		defer stop()
	}
	if timeouts.Connect > 0 {
		ctx = context.WithValue(ctx, connectTimeoutKey{}, timeouts.Connect)
	}
	f := &forwarding{exchange: x, target: target, watchdog: watchdog{cancel: cancel}}
	defer f.watchdog.set(0)
	r := x.r.WithContext(ctx)
	if r.ContentLength != 0 {
		f.body = newRequestBody(f)
		defer f.body.detach()
		r.Body = f.body
	}
	f.watchdog.set(timeouts.Response)
	proxy := httputil.ReverseProxy{
		Rewrite: f.rewrite, Transport: f, ModifyResponse: f.modifyResponse, ErrorHandler: f.handleError, BufferPool: buffers, ErrorLog: x.s.errorLog,
	}
	proxy.ServeHTTP(x.w, r)
}

func (f *forwarding) rewrite(p *httputil.ProxyRequest) {
	out := p.Out
	out.URL.User = nil
	if f.body != nil {
		out.Body = f.body // ReverseProxy's own wrapper cannot be read after a failed attempt has closed it
	}
	// After an upgrade to HTTP/2, the client could request paths of other routes.
	if strings.Contains(strings.ToLower(out.Header.Get("Upgrade")), "h2") {
		out.Header.Del("Upgrade")
		out.Header.Del("Connection")
	}
	for _, name := range webSocketHeaders {
		if values := out.Header.Values(name); values != nil {
			out.Header.Del(name)
			out.Header[name] = values
		}
	}
	f.removeIdentity(out)
	f.setForwardedHeaders(out.Header)
	changeHeaders(out.Header, f.requestHeaders)
	out.Host = cmp.Or(f.route.Rewrite.Host, out.Host)
	out.URL.Path, out.URL.RawPath, out.URL.RawQuery = f.target.Path, f.target.RawPath, f.target.RawQuery
	changeHeaders(out.Header, f.route.RequestHeaders)
	f.mirror(out)
	changeHeaders(out.Header, f.backend.RequestHeaders)
	f.countHop(out.Header)
}

// webSocketHeaders are spelled as in RFC 6455, not as Go does, because some servers compare them exactly.
var webSocketHeaders = []string{"Sec-WebSocket-Key", "Sec-WebSocket-Version", "Sec-WebSocket-Protocol", "Sec-WebSocket-Extensions"}

func changeHeaders(header http.Header, changes []ingressconfig.HeaderChange) {
	for _, c := range changes {
		if c.Remove {
			header.Del(c.Name)
		}
		if c.Add != "" {
			header.Add(c.Name, c.Add)
		}
	}
}

// RoundTrip implements http.RoundTripper. It tries further endpoints if that is safe, so that no request fails because
// a pod has stopped before the node has learned of it.
func (f *forwarding) RoundTrip(r *http.Request) (resp *http.Response, err error) {
	if a := f.route.Affinity; a != nil {
		if c, err := f.r.Cookie(a.Cookie); err == nil {
			f.cookie = c.Value
		}
	}
	transports, preferred := f.s.transports, f.cookie
	if own := f.connection().transportsFor(f.s, r); own != nil {
		transports, preferred = own, cmp.Or(preferred, f.connection().endpoint())
		defer func() { f.connection().setEndpoint(f.chosen) }()
	}
	if f.route.Retry != nil {
		return f.sendWithRetries(r, transports, preferred)
	}
	err = errNoEndpoints
	for e := range f.s.endpoints.attempts(r.Context(), f.backend, preferred) {
		if f.chosen != "" {
			r = r.Clone(r.Context()) // the transport may still use the previous one
		}
		f.chosen = e.id
		if resp, err = transports.send(r, f.backend, e); err == nil || !f.canRetry(r, err) {
			break
		}
	}
	return resp, err
}

// canRetry reports whether the endpoint has not got the request, or getting it twice does no harm (RFC 9110, 9.2.2).
func (f *forwarding) canRetry(r *http.Request, err error) bool {
	if r.Context().Err() != nil {
		return false
	}
	if errors.As(err, &dialError{}) {
		return f.body == nil || !f.body.isTouched()
	}
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPut, http.MethodDelete:
		return f.body == nil
	}
	return false
}

func (f *forwarding) modifyResponse(resp *http.Response) error {
	f.status = resp.StatusCode
	f.watchdog.finishRequest()
	if f.r.ProtoMajor == 1 && f.body.isPending() && resp.StatusCode != http.StatusSwitchingProtocols {
		f.w.Header().Set("Connection", "close") // otherwise net/http discards the rest, which the backend may still want
	}
	if timeout := f.route.Timeouts.Read; timeout > 0 && resp.StatusCode != http.StatusSwitchingProtocols {
		resp.Body = &responseBody{ReadCloser: resp.Body, watchdog: &f.watchdog, timeout: timeout}
	}
	if _, ok := resp.Header["Content-Type"]; !ok {
		f.w.Header()["Content-Type"] = nil // net/http would guess one
	}
	if a := f.route.Affinity; a != nil && f.chosen != f.cookie {
		cookie := http.Cookie{Name: a.Cookie, Value: f.chosen, Path: "/", MaxAge: a.MaxAge, HttpOnly: true, Secure: f.scheme == "https"}
		cookie.SameSite = map[string]http.SameSite{"lax": http.SameSiteLaxMode, "strict": http.SameSiteStrictMode, "none": http.SameSiteNoneMode}[a.SameSite]
		resp.Header.Add("Set-Cookie", cookie.String())
	}
	for _, cookie := range f.cookies {
		resp.Header.Add("Set-Cookie", cookie)
	}
	f.setCORSHeaders(resp.Header)
	changeHeaders(resp.Header, f.backend.ResponseHeaders)
	changeHeaders(resp.Header, f.route.ResponseHeaders)
	return nil
}

func (f *forwarding) handleError(_ http.ResponseWriter, r *http.Request, err error) {
	failWith := func(status int, what string) {
		f.failWith(&ingressconfig.Error{Status: status, Message: fmt.Sprintf("the service %s/%s %s", f.backend.Namespace, f.backend.Service, what)})
	}
	var timeout net.Error
	switch bodyErr := f.body.failure(); {
	case errors.As(bodyErr, new(*http.MaxBytesError)):
		f.failTooLarge()
	case errors.Is(bodyErr, os.ErrDeadlineExceeded):
		f.fail(http.StatusRequestTimeout, "The body did not arrive in time.")
	case f.r.Context().Err() != nil:
		f.respond(statusClientClosed, "")
	case bodyErr != nil:
		f.fail(http.StatusBadRequest, "The body is malformed.")
	case errors.Is(err, errNoEndpoints):
		failWith(http.StatusServiceUnavailable, "has no ready endpoints")
	case r.Context().Err() != nil || errors.As(err, &timeout) && timeout.Timeout():
		failWith(http.StatusGatewayTimeout, "did not respond in time")
	case errors.As(err, &dialError{}):
		failWith(http.StatusBadGateway, "does not accept connections on its target port")
	case errors.As(err, &untrustedError{}):
		f.s.errorLog.Printf("%s: %v", f.route.Source, err)
		failWith(http.StatusBadGateway, "has a certificate that its BackendTLSPolicy does not accept")
	default:
		f.s.errorLog.Printf("%s: %v", f.route.Source, err)
		failWith(http.StatusBadGateway, "closed the connection, or sent an invalid response")
	}
}
