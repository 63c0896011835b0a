package apiclient

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"strconv"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
)

// transport is an http.RoundTripper that calls a handler.
type transport struct {
	handler http.Handler
	user    user.Info
}

// NewTransport returns a RoundTripper that calls h in memory, without sockets and TLS. The context
// of the request contains the user, so that h need not authenticate it.
func NewTransport(h http.Handler, u user.Info) http.RoundTripper {
	return &transport{handler: h, user: u}
}

// RoundTrip implements http.RoundTripper. It returns when the handler has finished, or has started
// to stream.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(request.WithUser(r.Context(), t.user))
	w := &response{header: http.Header{}, ready: make(chan struct{}), data: make(chan struct{}, 1), ctx: ctx, cancel: cancel}
	in := serverRequest(ctx, r)
	go w.run(t.handler, in)
	select {
	case <-w.ready:
	case <-ctx.Done():
		// The handler's context ends as well, and nothing reads its response.
		cancel()
		return nil, ctx.Err()
	}
	if w.code == 0 {
		cancel()
		return nil, ctx.Err()
	}
	if w.panicked {
		cancel()
		return nil, errors.New("request to the API server in this process was aborted")
	}
	return w.response(r), nil
}

// serverRequest converts a client's request into what a server would have received.
func serverRequest(ctx context.Context, r *http.Request) *http.Request {
	in := r.WithContext(ctx)
	in.RequestURI = r.URL.RequestURI()
	in.RemoteAddr = "127.0.0.1:0"
	in.Proto, in.ProtoMajor, in.ProtoMinor = "HTTP/1.1", 1, 1
	in.Host = cmp.Or(in.Host, r.URL.Host)
	if in.Body == nil {
		in.Body = http.NoBody
	}
	// The headers are copied, because the handler may change them.
	in.Header = make(http.Header, len(r.Header))
	maps.Copy(in.Header, r.Header)
	return in
}

func (w *response) response(r *http.Request) *http.Response {
	length := int64(-1)
	if v := w.header.Get("Content-Length"); v != "" {
		length, _ = strconv.ParseInt(v, 10, 64)
	}
	return &http.Response{
		Status: strconv.Itoa(w.code) + " " + http.StatusText(w.code), StatusCode: w.code,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: w.sent, Body: w, ContentLength: length, Request: r,
	}
}
