package ingress

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"skiff/internal/network/connlimit"
	"skiff/internal/protocol/ingressconfig"
)

const (
	// authTimeout is for the whole response of an authentication service, and of its error page.
	authTimeout = 10 * time.Second
	// maxDenial is the part of such a response that a client gets, in bytes. It is not held in memory.
	maxDenial = 1 << 20
)

// authenticate asks the filter's service about the request. Whatever goes wrong, the request does not pass.
func (x *exchange) authenticate(f *filter) bool {
	auth := f.ForwardAuth
	body, failed := x.bufferBody(auth.MaxBody)
	if failed {
		return true
	}
	ctx, cancel := context.WithTimeout(x.r.Context(), authTimeout)
	defer cancel()
	resp, err := x.send(ctx, &auth.Subrequest, x.expandTemplate(auth.Method, nil), x.authHeader(auth), body, nil)
	if err != nil {
		x.failAuth(&auth.Backend, err)
		return true
	}
	defer resp.Body.Close()
	switch status := resp.StatusCode; {
	case status == http.StatusOK, status/100 == 2 && auth.Protocol != ingressconfig.ExternalAuth:
		if x.acceptIdentity(f, resp); x.expanded > maxExpanded {
			x.failAuth(&auth.Backend, errTooLarge)
			return true
		}
		_, _ = io.CopyN(io.Discard, resp.Body, maxMirroredBody) // so that the connection can be reused
		return false
	case status == http.StatusUnauthorized && auth.SignIn != "":
		x.w.Header()["Set-Cookie"] = resp.Header["Set-Cookie"]
		x.setRouteHeaders()
		x.sendRedirect(&ingressconfig.Redirect{Status: http.StatusFound, Location: x.expandTemplate(auth.SignIn, resp)})
	case auth.Page != nil && slices.ContainsFunc(auth.Page.Statuses, func(r [2]int) bool { return r[0] <= status && status <= r[1] }):
		x.showPage(ctx, auth.Page, resp)
	case status < http.StatusOK, auth.Protocol == ingressconfig.AuthRequest && status != http.StatusUnauthorized && status != http.StatusForbidden:
		x.failAuth(&auth.Backend, statusError(status))
	case auth.Protocol == ingressconfig.AuthRequest:
		x.w.Header()["Www-Authenticate"] = resp.Header["Www-Authenticate"]
		x.setRouteHeaders()
		x.fail(status, "The authentication service has refused the request.")
	default:
		x.relay(resp, status)
	}
	return true
}

// bufferBody returns the request's body, and leaves it for the backend. It reads nothing if the limit is 0.
func (x *exchange) bufferBody(limit int64) (body []byte, failed bool) {
	if limit == 0 || x.r.ContentLength == 0 {
		return nil, false
	}
	control := http.NewResponseController(x.w)
	_ = control.SetReadDeadline(time.Now().Add(stallTimeout)) // fails only if the connection is closed
	body, err := io.ReadAll(io.LimitReader(x.r.Body, limit+1))
	switch {
	case int64(len(body)) > limit:
		x.fail(http.StatusRequestEntityTooLarge, fmt.Sprintf("The limit is %d bytes.", limit))
	case errors.Is(err, os.ErrDeadlineExceeded):
		x.fail(http.StatusRequestTimeout, "The body did not arrive in time.")
	case err != nil:
		x.fail(http.StatusBadRequest, "The body is malformed.")
	default:
		_ = control.SetReadDeadline(time.Time{})
		x.r = x.r.WithContext(x.r.Context()) // a copy
		x.r.Body = io.NopCloser(bytes.NewReader(body))
		return body, false
	}
	return nil, true
}

// describing has the headers from which authentication services learn what is requested. Each service reads those of several
// proxies, so all are set, and none comes from the client.
var describing = map[string]string{
	"X-Forwarded-Host": ingressconfig.AuthorityVariable, "X-Forwarded-Method": ingressconfig.MethodVariable, "X-Original-Method": ingressconfig.MethodVariable,
	"X-Forwarded-Uri": ingressconfig.URIVariable, "X-Original-Uri": ingressconfig.URIVariable, "X-Original-Url": ingressconfig.URLVariable,
}

// authHeader returns the headers for the service.
func (x *exchange) authHeader(auth *ingressconfig.ForwardAuth) http.Header {
	header := x.subrequestHeader()
	if len(auth.OnlyHeaders) > 0 {
		maps.DeleteFunc(header, func(name string, _ []string) bool {
			return !isReserved(name, false) && describing[name] == "" && !slices.Contains(auth.OnlyHeaders, name)
		})
	}
	for _, h := range auth.Set {
		changeHeaders(header, []ingressconfig.HeaderChange{{Name: h.Name, Remove: true, Add: x.expandTemplate(h.Value, nil)}})
	}
	return header
}

// subrequestHeader returns the client's headers as the filters have left them, with those that describe its request.
func (x *exchange) subrequestHeader() http.Header {
	header := x.r.Header.Clone()
	removeHopHeaders(header)
	maps.DeleteFunc(header, func(name string, _ []string) bool {
		return name == "Expect" || name == "Forwarded" || describing[respell(name)] != ""
	})
	x.setForwardedHeaders(header)
	for name, variable := range describing {
		header[name] = []string{x.variable(variable, nil)}
	}
	changeHeaders(header, x.requestHeaders)
	return header
}

// removeHopHeaders removes those that are about one message or connection (RFC 9110, 7.6.1).
func removeHopHeaders(header http.Header) {
	for name := range strings.SplitSeq(strings.Join(header["Connection"], ","), ",") {
		header.Del(strings.TrimSpace(name))
	}
	for _, name := range []string{"Connection", "Content-Length", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade"} {
		delete(header, name)
	}
}

// acceptIdentity notes what the backend and the client get of the response that has allowed a request.
func (x *exchange) acceptIdentity(f *filter, resp *http.Response) {
	auth := f.ForwardAuth
	removeHopHeaders(resp.Header)
	for name, values := range resp.Header {
		isOwn := name == "Host" || name == "Date" || name == "Set-Cookie" || strings.HasPrefix(name, "Content-")
		if !isOwn && f.pattern != nil && x.matchString(f.pattern, name) {
			x.setRequestHeader(name, values...)
			x.expanded += connlimit.HeadSize("", http.Header{name: values})
		}
	}
	for _, h := range auth.Identity {
		x.setRequestHeader(h.Name, x.expandTemplate(h.Value, resp))
	}
	for _, cookie := range resp.Header["Set-Cookie"] {
		if name, _, _ := strings.Cut(cookie, "="); slices.Contains(auth.Cookies, "*") || slices.Contains(auth.Cookies, name) {
			x.cookies, x.expanded = append(x.cookies, cookie), x.expanded+len(cookie)
		}
	}
}

func (x *exchange) showPage(ctx context.Context, page *ingressconfig.ErrorPage, denial *http.Response) {
	resp, err := x.send(ctx, &page.Subrequest, http.MethodGet, x.subrequestHeader(), nil, denial)
	if err != nil {
		x.failAuth(&page.Backend, err)
		return
	}
	defer resp.Body.Close()
	if status, ok := page.Rewrites[denial.StatusCode]; ok {
		x.relay(resp, status)
	} else {
		x.relay(resp, denial.StatusCode)
	}
}

// relay passes the response to a subrequest on to the client.
func (x *exchange) relay(resp *http.Response, status int) {
	removeHopHeaders(resp.Header)
	x.w.Header()["Content-Type"] = nil // net/http would guess one
	maps.Copy(x.w.Header(), resp.Header)
	x.setRouteHeaders()
	x.writeHeader(status)
	_, _ = io.CopyN(x.w, resp.Body, maxDenial) // the request is denied either way
}

// statusError is a response that neither allows nor denies.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("has responded with status %d", int(e)) }

func (x *exchange) failAuth(b *ingressconfig.Backend, err error) {
	what := "does not respond"
	switch {
	case x.r.Context().Err() != nil:
		x.respond(statusClientClosed, "")
		return
	case errors.Is(err, errTooLarge):
		x.fail(http.StatusRequestHeaderFieldsTooLarge, "The headers for the authentication service, or from it, are too large.")
		return
	case errors.Is(err, errNoEndpoints):
		what = "has no ready endpoints"
	case errors.As(err, &untrustedError{}):
		what = "has a certificate that is not trusted"
	case errors.As(err, new(statusError)):
		what = err.Error()
	default:
		x.s.errorLog.Printf("%s: authentication: %v", x.route.Source, err)
	}
	name := serviceKey{b.Namespace, b.Service}.String()
	if b.External != nil {
		name = b.External.Name
	}
	x.failWith(&ingressconfig.Error{Status: http.StatusServiceUnavailable, Message: "the authentication service " + name + " " + what})
}
