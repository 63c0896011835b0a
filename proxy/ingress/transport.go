package ingress

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"skiff/internal/network/connlimit"
	"skiff/internal/protocol/ingressconfig"
)

const (
	defaultConnectTimeout = 5 * time.Second
	// backendIdleTimeout is less than the five seconds after which Node.js, Apache and uvicorn close a connection. A
	// request that crosses with that could not be repeated.
	backendIdleTimeout = 4 * time.Second
	// maxResponseHeaderBytes has room for the cookies of identity providers.
	maxResponseHeaderBytes = 64 << 10
	// receiveWindow is for each response of a backend with HTTP/2.
	receiveWindow = 256 << 10
)

// transports has the connections to all endpoints.
type transports struct {
	s *server
	// maxHead limits the head of a response, in bytes.
	maxHead int64
	// plain has those of the backends whose certificates are not verified, by protocol.
	plain map[ingressconfig.Protocol]*http.Transport

	mu sync.Mutex
	// verified has the others, and those of external backends, which may need their name in the handshake. Each backend has its own, so that none gets a connection that was checked by the rules of
	// another one. They are for table; the connections of an earlier one close when they are idle.
	verified map[*ingressconfig.Backend]*http.Transport
	table    *table
}

func (s *server) newTransports(maxHead int64) *transports {
	t := &transports{s: s, maxHead: maxHead, plain: map[ingressconfig.Protocol]*http.Transport{}}
	for _, p := range []ingressconfig.Protocol{ingressconfig.HTTP, ingressconfig.HTTPS, ingressconfig.H2C, ingressconfig.H2} {
		// Pods are addressed by IP and mostly have self-signed certificates. ingress-nginx does not verify them either.
		t.plain[p] = t.newTransport(p, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12})
	}
	return t
}

func (t *transports) newTransport(p ingressconfig.Protocol, config *tls.Config) *http.Transport {
	protocols := &http.Protocols{}
	protocols.SetHTTP1(p == ingressconfig.HTTP || p == ingressconfig.HTTPS)
	protocols.SetUnencryptedHTTP2(p == ingressconfig.H2C)
	protocols.SetHTTP2(p == ingressconfig.H2)
	return &http.Transport{
		Protocols: protocols, DialContext: t.s.dial, Proxy: refuseRepetition, DisableCompression: true, MaxResponseHeaderBytes: t.maxHead,
		MaxIdleConns: 1024, MaxIdleConnsPerHost: 256, IdleConnTimeout: backendIdleTimeout, ExpectContinueTimeout: time.Second,
		TLSClientConfig: config, TLSHandshakeTimeout: headerTimeout,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: receiveWindow, MaxReadFrameSize: 16 << 10, SendPingTimeout: 10 * time.Minute},
	}
}

// of returns the transport of a backend of the configuration, and the protocol that it speaks.
func (t *transports) of(b *ingressconfig.Backend) (*http.Transport, ingressconfig.Protocol) {
	needsName := b.External != nil && (b.Protocol == ingressconfig.HTTPS || b.Protocol == ingressconfig.H2)
	if b.TLS == nil && !needsName {
		return cmp.Or(t.plain[b.Protocol], t.plain[ingressconfig.HTTP]), b.Protocol
	}
	p := ingressconfig.HTTPS
	if b.Protocol == ingressconfig.H2C || b.Protocol == ingressconfig.H2 {
		p = ingressconfig.H2
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := t.s.table.Load(); t.table != now {
		t.table, t.verified = now, map[*ingressconfig.Backend]*http.Transport{}
	}
	if t.verified[b] == nil {
		t.verified[b] = t.newTransport(p, t.table.backendConfig(b))
	}
	return t.verified[b], p
}

// send sends a request to an endpoint of a backend. It changes the request's URL.
func (t *transports) send(r *http.Request, b *ingressconfig.Backend, to endpoint) (*http.Response, error) {
	transport, p := t.of(b)
	r.URL.Scheme, r.URL.Host = "http", to.address
	if p == ingressconfig.HTTPS || p == ingressconfig.H2 {
		r.URL.Scheme = "https"
	}
	head := &responseHead{client: connlimit.FromContext(r.Context())}
	if p != ingressconfig.H2C && p != ingressconfig.H2 { // whose connections only have one unfinished head
		r = r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{GotConn: head.watch}))
	}
	resp, err := transport.RoundTrip(r)
	head.finish(r.Context(), resp)
	return resp, err
}

// connectTimeoutKey is the context key for a time.Duration.
type connectTimeoutKey struct{}

// dialError means that an endpoint has not got the request.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

func (s *server) dial(ctx context.Context, network, address string) (net.Conn, error) {
	timeout, _ := ctx.Value(connectTimeoutKey{}).(time.Duration)
	conn, err := s.table.Load().nodes.connect(ctx, &net.Dialer{Timeout: cmp.Or(timeout, defaultConnectTimeout)}, network, address)
	if err != nil {
		return nil, dialError{err}
	}
	return &backendConn{Conn: conn}, nil
}

// backendConn reports errors of writes late. A backend may respond, for example with 413, and close the connection without
// reading the body. The transport returns whichever it sees first, the response or the error.
type backendConn struct {
	net.Conn
	// head is that of the latest request, nil if there is none.
	head atomic.Pointer[responseHead]
}

func (c *backendConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.head.Load().received(n)
	return n, err
}

func (c *backendConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) {
		time.Sleep(100 * time.Millisecond)
	}
	return n, err
}

// CloseWrite passes on the end of a stream.
func (c *backendConn) CloseWrite() error { return closeWrite(c.Conn) }

// buffers are for copying bodies.
var buffers = &bufferPool{sync.Pool{New: func() any { return new(buffer) }}}

type buffer [32 << 10]byte

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

func (p *bufferPool) Get() []byte  { return p.pool.Get().(*buffer)[:] }
func (p *bufferPool) Put(b []byte) { p.pool.Put((*buffer)(b)) }
