package aggregator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/transport"

	"skiff/server/api"
)

const (
	// maxInFlight limits the concurrent requests to one server, without long-running ones, so that a
	// server that hangs cannot use up the memory for the watches of all clients.
	maxInFlight = 128
	// maxInProcess is the size limit of a response for a controller, which reads it into the API server's
	// memory. A watch ends at this size, and is then resumed.
	maxInProcess = 16 << 20
)

var errRedirect = errors.New("the backend attempted to redirect this request, which is not permitted")

// Forward implements api.Proxy. Its errors for a server that cannot be reached are plain text, like
// upstream's.
func (b *backend) Forward(w http.ResponseWriter, r *http.Request, opts api.ProxyOptions) error {
	u, ok := request.UserFrom(r.Context())
	if !ok {
		return errors.New("the request has no user")
	}
	if !b.available() {
		http.Error(w, "service unavailable", http.StatusServiceUnavailable)
		return nil
	}
	c, err := b.connect()
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	if !opts.LongRunning {
		defer b.inFlight.Add(-1)
		if b.inFlight.Add(1) > maxInFlight {
			return apierrors.NewTooManyRequests("Too many requests, please try again later.", 1)
		}
	}
	// Without this value, the proxy does not panic when a response is interrupted, which is how most
	// watches end.
	ctx, cancel := context.WithCancel(context.WithValue(r.Context(), http.ServerContextKey, nil))
	defer cancel()
	defer context.AfterFunc(b.ctx, cancel)()
	x := &exchange{client: c, user: u, opts: opts, header: w.Header()}
	proxy := httputil.ReverseProxy{
		Transport: c.transport, Rewrite: x.rewrite, ModifyResponse: x.inspect, ErrorHandler: x.fail, ErrorLog: log.New(io.Discard, "", 0),
	}
	if opts.LongRunning {
		proxy.FlushInterval = -1
	}
	proxy.ServeHTTP(w, r.WithContext(ctx))
	if opts.LongRunning {
		return nil // however it has ended, the client comes back
	}
	return x.err
}

// exchange is a request to an aggregated server, with its response.
type exchange struct {
	client *client
	user   user.Info
	opts   api.ProxyOptions
	// header is the header of the response to the client.
	header http.Header
	// ReadCloser is the body of the server's response, and err is why it was interrupted.
	io.ReadCloser
	err error
}

// rewrite addresses the request to the server, and replaces the client's credentials by its identity.
// The proxy has removed the hop-by-hop headers before, so the client cannot have these removed.
func (x *exchange) rewrite(r *httputil.ProxyRequest) {
	out := r.Out
	// The server gets the path and the query in the form that was authorized.
	out.URL = &url.URL{Scheme: "https", Host: x.client.host, Path: r.In.URL.Path, RawQuery: r.In.URL.Query().Encode()}
	out.Host, out.Trailer = "", nil
	for name := range out.Header {
		// Some frameworks treat underscores in names like hyphens.
		plain := strings.ToLower(strings.ReplaceAll(name, "_", "-"))
		if plain == "authorization" || plain == "expect" || strings.HasPrefix(plain, "x-remote-") || strings.HasPrefix(plain, "impersonate-") {
			delete(out.Header, name)
		}
	}
	r.SetXForwarded()
	transport.SetAuthProxyHeaders(out, x.user.GetName(), x.user.GetUID(), x.user.GetGroups(), x.user.GetExtra())
}

// inspect checks the server's response before it is passed on.
func (x *exchange) inspect(resp *http.Response) error {
	// Clients would follow a redirect with their credentials (CVE-2022-3172).
	if resp.StatusCode/100 == 3 && resp.Header.Get("Location") != "" {
		return errRedirect
	}
	resp.Header.Del("Audit-Id") // the API server has set its own
	for name := range resp.Header {
		x.header.Del(name)
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return nil // the body is the connection
	}
	x.ReadCloser = resp.Body
	if x.opts.InProcess {
		x.ReadCloser = http.MaxBytesReader(nil, resp.Body, maxInProcess)
	}
	resp.Body = x
	return nil
}

// Read reads the server's response, and records an interruption.
func (x *exchange) Read(p []byte) (int, error) {
	n, err := x.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		x.err = fmt.Errorf("read the response of %s: %w", x.client.host, err)
	}
	return n, err
}

// fail answers a request for which there is no response to pass on.
func (x *exchange) fail(w http.ResponseWriter, r *http.Request, err error) {
	switch {
	case errors.Is(err, errRedirect):
		http.Error(w, err.Error(), http.StatusBadGateway)
	case errors.Is(r.Context().Err(), context.DeadlineExceeded):
		x.err = apierrors.NewTimeoutError("the aggregated API server did not respond in time", 0)
	default:
		http.Error(w, "error trying to reach service: "+err.Error(), http.StatusServiceUnavailable)
	}
}
