package ingress

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"skiff/internal/protocol/ingressconfig"
)

// send makes a subrequest, which is safe to repeat. about is the response that its templates may refer to, or nil.
func (x *exchange) send(ctx context.Context, to *ingressconfig.Subrequest, method string, header http.Header, body []byte, about *http.Response) (resp *http.Response, err error) {
	if header["User-Agent"] == nil {
		header["User-Agent"] = []string{""} // net/http would name itself
	}
	x.countHop(header)
	var target url.URL
	path, query, _ := strings.Cut(x.expandTemplate(to.URI, about), "?")
	setEscapedPath(&target, path)
	target.RawQuery = query
	host := x.expandTemplate(to.Host, nil)
	if x.expanded > maxExpanded {
		return nil, errTooLarge
	}
	err = errNoEndpoints
	for e := range x.s.endpoints.attempts(ctx, &to.Backend, "") {
		r := &http.Request{Method: method, URL: new(target), Host: host, Header: header, ContentLength: int64(len(body))}
		if len(body) > 0 {
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		if resp, err = x.s.transports.send(r.WithContext(ctx), &to.Backend, e); err == nil || ctx.Err() != nil {
			break
		}
	}
	return resp, err
}

// maxExpanded is in bytes. Each variable can copy a whole head.
const maxExpanded = 64 << 10

var errTooLarge = errors.New("the headers are too large")

// expandTemplate accepts a nil response. Beyond maxExpanded, variables are empty, and the request must fail.
func (x *exchange) expandTemplate(t ingressconfig.Template, resp *http.Response) string {
	return os.Expand(string(t), func(name string) (value string) {
		if x.expanded <= maxExpanded {
			value = x.variable(name, resp)
			x.expanded += len(value)
		}
		return value
	})
}

// variable returns the value of one in an ingressconfig.Template. The host is spelled as it was routed, so that no other
// spelling gets other rules from an authentication service.
func (x *exchange) variable(name string, resp *http.Response) string {
	switch name {
	case ingressconfig.SchemeVariable:
		return x.scheme
	case ingressconfig.HostVariable:
		return strings.TrimSuffix(net.JoinHostPort(x.host, ""), ":")
	case ingressconfig.AuthorityVariable:
		return strings.TrimSuffix(net.JoinHostPort(x.host, (&url.URL{Host: x.r.Host}).Port()), ":")
	case ingressconfig.PortVariable:
		return strconv.Itoa(int(x.publicPort()))
	case ingressconfig.URIVariable:
		return x.r.URL.RequestURI()
	case ingressconfig.URLVariable:
		return x.scheme + "://" + x.variable(ingressconfig.AuthorityVariable, nil) + x.r.URL.RequestURI()
	case ingressconfig.MethodVariable:
		return x.r.Method
	case ingressconfig.ClientVariable:
		return x.client.String()
	}
	if inner, ok := strings.CutPrefix(name, ingressconfig.EscapePrefix); ok {
		return url.QueryEscape(x.variable(inner, resp))
	} else if header, ok := strings.CutPrefix(name, ingressconfig.RequestHeaderPrefix); ok {
		return strings.Join(x.r.Header.Values(header), ", ")
	} else if header, ok := strings.CutPrefix(name, ingressconfig.ResponseHeaderPrefix); ok && resp != nil {
		return strings.Join(resp.Header.Values(header), ", ")
	} else if name == ingressconfig.StatusVariable && resp != nil {
		return strconv.Itoa(resp.StatusCode)
	}
	return ""
}
