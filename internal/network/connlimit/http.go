package connlimit

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
)

const (
	// FieldSize is the memory that a parsed header or query parameter takes in addition to its text, in bytes.
	FieldSize = 160
	// HeadGrowth is how much larger than its text a head of HTTP/1 can be in memory: that of the shortest distinct headers.
	HeadGrowth = 20
	// usualHead is the memory for a request's head that is part of streamSize.
	usualHead = 16 << 10
	// usualSeparators is the number of those that a head has without taking notable memory for them.
	usualSeparators = 128
)

// HeadSize returns the approximate memory of a parsed head, in bytes. target is the path with the query, "" for a response.
func HeadSize(target string, header http.Header) int {
	n, parts := 2*len(target), separators(target)
	for name, values := range header {
		for _, v := range values {
			n, parts = n+FieldSize+len(name)+len(v), parts+separators(v)
		}
	}
	return n + FieldSize*max(0, parts-usualSeparators)
}

// separators counts the characters at which somebody may split a head: into headers, parameters, cookies, the names of
// trailers, segments of a path, and so on. These are all but the characters of words.
func separators[T string | []byte](text T) (n int) {
	for i := range len(text) {
		if c := text[i]; (c|0x20 < 'a' || c|0x20 > 'z') && (c < '0' || c > '9') && strings.IndexByte("-._% \r", c) < 0 {
			n++
		}
	}
	return n
}

// ConfigureServer prepares a server for the connections of Conn.HTTP. To the server, these are not encrypted, so it needs
// the protocol UnencryptedHTTP2 for HTTP/2. Requests have their TLS state nevertheless.
func ConfigureServer(s *http.Server) *http.Server {
	onState, withConn := s.ConnState, s.ConnContext
	s.Handler = handler{s.Handler}
	s.ConnState = func(c net.Conn, state http.ConnState) {
		c.(*httpConn).setState(state)
		if onState != nil {
			onState(c, state)
		}
	}
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		c.(*httpConn).maxHead = s.MaxHeaderBytes
		if withConn != nil {
			ctx = withConn(ctx, c)
		}
		return context.WithValue(c.(*httpConn).account.untilClosed(ctx), connKey{}, c)
	}
	return s
}

// ListenHTTP turns the result of Listen into a listener for ConfigureServer. config is nil for plain HTTP.
func ListenHTTP(l net.Listener, config *tls.Config) net.Listener { return httpListener{l, config} }

type httpListener struct {
	net.Listener
	config *tls.Config
}

// Accept implements net.Listener.
func (l httpListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if l.config != nil {
		return conn.(*Conn).HTTP(tls.Server(conn, l.config)), nil
	}
	return conn.(*Conn).HTTP(conn), nil
}

type connKey struct{}

// FromContext returns the connection of a request, nil if it has none.
func FromContext(ctx context.Context) *Conn {
	if c, ok := ctx.Value(connKey{}).(*httpConn); ok {
		return c.account
	}
	return nil
}

// Exempt stops charging for a request that counts in another budget, until the result is called.
func Exempt(r *http.Request) (end func()) {
	if r.ProtoMajor != 2 {
		return func() {}
	}
	c := FromContext(r.Context())
	c.Charge(-streamSize)
	return func() { c.Charge(streamSize) }
}

type handler struct{ next http.Handler }

// ServeHTTP implements http.Handler.
func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := r.Context().Value(connKey{}).(*httpConn)
	r.TLS = c.tls
	if r.ProtoMajor == 2 {
		defer r.Body.Close() // otherwise a pool of net/http keeps what has not been read, even after the connection has ended
		// With HPACK, a large head can arrive in a few bytes.
		if size := 2 * HeadSize(r.RequestURI, r.Header); size > usualHead { // with the decoded fields, or a proxy's copy
			c.account.Charge(size)
			defer c.account.Charge(-size)
			defer http.NewResponseController(w).Flush() //nolint:errcheck // waits until the client has made room, or is gone
		}
	}
	h.next.ServeHTTP(w, r)
}

// HTTP returns a connection for a server of ConfigureServer, which charges to c what the server holds for the client.
// plain is c, or TLS on top of it.
func (c *Conn) HTTP(plain net.Conn) net.Conn {
	return &httpConn{Conn: plain, account: c, inHead: true}
}

// httpConn looks at the bytes that pass, because net/http does not tell what it holds of unfinished requests.
type httpConn struct {
	net.Conn
	account *Conn
	maxHead int
	// started is set by the first Read, and tls is set by then.
	started bool
	tls     *tls.ConnectionState

	mu sync.Mutex
	// preface is how many bytes have matched the preface of HTTP/2, -1 after a mismatch.
	preface int
	// inHead is set while HTTP/1 reads a head.
	inHead bool
	// lines is the number of its lines that are not empty, and line the length of the current one.
	lines, line int
	http2       *http2Conn
	charged     int
}

const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// Read implements net.Conn.
func (c *httpConn) Read(p []byte) (int, error) {
	if !c.started {
		c.started = true
		if err := c.handshake(); err != nil {
			return 0, err
		}
	}
	n, err := c.Conn.Read(p)
	c.update(func() { c.received(p[:n]) })
	return n, err
}

func (c *httpConn) handshake() error {
	secure, ok := c.Conn.(*tls.Conn)
	if !ok {
		return nil
	}
	if err := c.account.Handshake(secure.Handshake); err != nil {
		RejectPlainHTTP(err)
		return io.EOF // net/http would answer other errors
	}
	c.tls = new(secure.ConnectionState())
	return nil
}

func (c *httpConn) received(p []byte) {
	if c.http2 == nil && c.preface >= 0 {
		n := min(len(p), len(preface)-c.preface)
		if string(p[:n]) != preface[c.preface:][:n] {
			c.preface = -1
		} else if c.preface += n; c.preface == len(preface) {
			c.http2, p = newHTTP2Conn(c.maxHead), p[n:]
		}
	}
	if c.http2 != nil {
		c.http2.received(p)
	} else if c.inHead {
		p = c.withoutBody(p)
		c.charged += 2*len(p) + FieldSize*separators(p)
	}
}

// withoutBody returns the part of p that belongs to the head. Empty lines before a request do not end it.
func (c *httpConn) withoutBody(p []byte) []byte {
	for i, b := range p {
		switch {
		case b == '\r' && c.line == 0:
			c.line = -1
		case b != '\n':
			c.line = max(c.line, 0) + 1
		case c.line > 0:
			c.lines, c.line = c.lines+1, 0
		case c.lines > 0:
			c.inHead = false
			return p[:i]
		default:
			c.line = 0
		}
	}
	return p
}

// Write implements net.Conn.
func (c *httpConn) Write(p []byte) (int, error) {
	var h *http2Conn
	c.update(func() {
		if h = c.http2; h != nil {
			h.writing = true
		}
	})
	n, err := c.Conn.Write(p)
	if h != nil {
		c.update(func() { h.sent(p[:n]) })
	}
	return n, err
}

// setState keeps the charge for a head of HTTP/1 until its request has ended.
func (c *httpConn) setState(state http.ConnState) {
	c.update(func() {
		if c.inHead = state == http.StateNew || state == http.StateIdle; c.inHead && c.http2 == nil {
			c.charged, c.lines, c.line = 0, 0, 0
		}
	})
}

// update charges the effect of a change.
func (c *httpConn) update(change func()) {
	c.mu.Lock()
	before := c.charged
	if change(); c.http2 != nil {
		c.charged = c.http2.size()
	}
	more := c.charged - before
	c.mu.Unlock()
	c.account.Charge(more)
}

// NetConn returns the underlying connection.
func (c *httpConn) NetConn() net.Conn { return c.Conn }

// CloseWrite passes on the end of a stream.
func (c *httpConn) CloseWrite() error { return closeWrite(c.Conn) }

// RejectPlainHTTP answers a client whose TLS handshake has failed because it has sent HTTP.
func RejectPlainHTTP(err error) {
	plain := []string{"GET /", "HEAD ", "POST ", "PUT /", "OPTIO"}
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil && slices.Contains(plain, string(e.RecordHeader[:])) {
		_, _ = io.WriteString(e.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")
	}
}
