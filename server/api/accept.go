package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"
	"time"

	"skiff/internal/connlimit"
)

// handshakeTimeout bounds a TLS handshake.
const handshakeTimeout = 10 * time.Second

// connSize is the approximate memory use of a connection.
const connSize = 32 << 10

// acceptor is a TLS listener that serves HTTP/2 connections itself and returns only HTTP/1.1
// connections from Accept. net/http would serve HTTP/2 on the goroutine that did the handshake,
// whose stack has grown and does not shrink: with a thousand nodes, that is a tenth of the server's
// memory.
type acceptor struct {
	net.Listener
	srv    *http.Server
	server *Server
	conf   *tls.Config
	log    *slog.Logger
	// clients tracks the connections of clients that presented a certificate.
	clients *clientConns
	// limiter bounds the number of connections without a certificate signed by authorities, the
	// cluster's client CAs.
	limiter     *connlimit.Limiter
	authorities func() *x509.CertPool
	// protocols are the handlers of other protocols, by ALPN name.
	protocols map[string]func(net.Conn)

	start   sync.Once
	results chan acceptResult
	closing chan struct{}
	close   func() error

	mu sync.Mutex
	// open are the HTTP/2 connections.
	open    map[*tls.Conn]struct{}
	serving sync.WaitGroup
}

// acceptResult is what Accept returns.
type acceptResult struct {
	conn net.Conn
	err  error
}

func newAcceptor(l net.Listener, srv *http.Server, conf *tls.Config, s *Server) *acceptor {
	a := &acceptor{
		Listener: l, srv: srv, server: s, conf: conf, log: s.cfg.Logger, clients: &s.clients, protocols: s.cfg.Protocols,
		limiter: &connlimit.Limiter{Limit: maxClientConns(s.cfg.MaxMemory, openFilesLimit())}, authorities: s.cfg.ClientCAs,
		results: make(chan acceptResult), closing: make(chan struct{}),
		open: map[*tls.Conn]struct{}{},
	}
	a.close = sync.OnceValue(func() error {
		a.mu.Lock()
		defer a.mu.Unlock()
		close(a.closing)
		return l.Close()
	})
	return a
}

// maxClientConns returns how many connections clients without a certificate of the cluster can have.
// They can use the given memory, but at most half of the files that the process can open: the store,
// the node and everybody else's connections need the others.
func maxClientConns(memory int64, openFiles uint64) int {
	return int(min(uint64(memory/connSize), openFiles/2))
}

// openFilesLimit returns how many files the process can open.
func openFilesLimit() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32 // cannot happen
	}
	return limit.Cur
}

// Accept returns the next HTTP/1.1 connection. It starts the accept loop on its first call, which
// http.Server makes after it has set up HTTP/2.
func (a *acceptor) Accept() (net.Conn, error) {
	a.start.Do(func() { go a.run() })
	select {
	case got := <-a.results:
		return got.conn, got.err
	case <-a.closing:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (a *acceptor) Close() error { return a.close() }

// run accepts connections. It passes errors to the http.Server, which decides whether to retry.
func (a *acceptor) run() {
	for {
		conn, err := a.Listener.Accept()
		if err == nil {
			c := &connection{Conn: conn, all: a.clients, limiter: a.limiter, from: connlimit.AddrOf(conn)}
			a.limiter.Add(c.from, c)
			go a.handshake(c)
		} else if !a.deliver(nil, err) {
			return
		}
	}
}

// deliver passes a connection or an error to Accept. It reports false if the listener is closed.
func (a *acceptor) deliver(conn net.Conn, err error) bool {
	select {
	case a.results <- acceptResult{conn, err}:
		return true
	case <-a.closing:
		return false
	}
}

// handshake does the TLS handshake and passes the connection to the handler of its protocol.
func (a *acceptor) handshake(raw *connection) {
	conn := tls.Server(raw, a.conf)
	err := raw.SetDeadline(time.Now().Add(handshakeTimeout))
	if err == nil {
		err = conn.Handshake()
	}
	if err == nil {
		err = raw.SetDeadline(time.Time{})
	}
	state := conn.ConnectionState()
	raw.recordCertificates(state.PeerCertificates)
	if a.isClusterClient(state.PeerCertificates) {
		a.limiter.Remove(raw.from, raw)
	}
	switch {
	case err != nil:
		a.log.Debug("TLS handshake failed", "from", raw.RemoteAddr(), "err", err)
		rejectPlainHTTP(err)
		_ = raw.Close() // the handshake error is the one to report
	case state.NegotiatedProtocol == "h2":
		go a.serve(conn) // on a new goroutine, whose stack is small
	case a.protocols[state.NegotiatedProtocol] != nil:
		a.protocols[state.NegotiatedProtocol](conn)
	case !a.deliver(conn, nil):
		_ = conn.Close() // the server is shutting down
	}
}

// isClusterClient reports whether the client certificate was signed by one of the cluster's CAs.
func (a *acceptor) isClusterClient(chain []*x509.Certificate) bool {
	if len(chain) == 0 || a.authorities == nil {
		return false
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: a.authorities(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err == nil
}

// rejectPlainHTTP responds to a client that sent HTTP without TLS.
func rejectPlainHTTP(err error) {
	plain := []string{"GET /", "HEAD ", "POST ", "PUT /", "OPTIO"}
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil && slices.Contains(plain, string(e.RecordHeader[:])) {
		_, _ = io.WriteString(e.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")
	}
}

// serve serves HTTP/2 until the connection ends.
func (a *acceptor) serve(conn *tls.Conn) {
	if !a.trackConn(conn) {
		_ = conn.Close() // the server is shutting down
		return
	}
	defer a.untrackConn(conn)
	defer func() {
		if p := recover(); p != nil {
			a.log.Error("connection panicked", "from", conn.RemoteAddr(), "err", fmt.Sprint(p), "stack", string(debug.Stack()))
			_ = conn.Close() // its state is unknown
		}
	}()
	a.srv.TLSNextProto["h2"](a.srv, conn, &withTLS{a.server, conn})
}

// trackConn registers an open connection. It reports false if the listener is closed.
func (a *acceptor) trackConn(conn *tls.Conn) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-a.closing:
		return false
	default:
	}
	a.open[conn] = struct{}{}
	a.serving.Add(1)
	return true
}

func (a *acceptor) untrackConn(conn *tls.Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.open, conn)
	a.serving.Done()
}

// drain waits until all HTTP/2 connections have ended. It closes them when ctx is done. Call it
// after Close.
func (a *acceptor) drain(ctx context.Context) {
	defer context.AfterFunc(ctx, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		for conn := range a.open {
			_ = conn.NetConn().Close() // the client is gone
		}
	})()
	a.serving.Wait()
}

// withTLS is the handler of one HTTP/2 connection. It sets the request's TLS state, regardless of the
// scheme that the request claims.
type withTLS struct {
	server *Server
	conn   *tls.Conn
}

// ServeHTTP implements http.Handler.
func (h *withTLS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.TLS == nil {
		r.TLS = stateOf(h.conn)
	}
	conn, _ := h.conn.NetConn().(*connection)
	if stream := h.server.serve(w, r, conn); stream != nil {
		stream.conn = conn
		stream.run(r)
	}
}

// stateOf is a separate function to keep its large frame off the stack of ServeHTTP.
//
//go:noinline
func stateOf(conn *tls.Conn) *tls.ConnectionState {
	state := conn.ConnectionState()
	return &state
}
