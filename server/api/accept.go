package api

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"math"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"

	"skiff/internal/network/connlimit"
)

// handshakeTimeout bounds a TLS handshake.
const handshakeTimeout = 10 * time.Second

// acceptor is a TLS listener that returns connections after their handshake. net/http would serve
// them on the goroutine that did the handshake, whose stack has grown and does not shrink: with a
// thousand nodes, that is a tenth of the server's memory.
type acceptor struct {
	net.Listener
	// conf is nil for plain HTTP.
	conf *tls.Config
	log  *slog.Logger
	// clients tracks the connections of clients.
	clients *clientConns
	// members bounds the connections with a certificate signed by authorities, the cluster's client
	// CAs, and strangers all others. So a flood from the network does not displace nodes.
	strangers, members *connlimit.Limiter
	authorities        func() *x509.CertPool
	// protocols are the handlers of other protocols, by ALPN name.
	protocols map[string]func(net.Conn)

	results chan acceptResult
	closing chan struct{}
	close   func() error
}

// acceptResult is what Accept returns.
type acceptResult struct {
	conn net.Conn
	err  error
}

func newAcceptor(l net.Listener, conf *tls.Config, s *Server) *acceptor {
	limit := maxClientConns(s.cfg.MaxMemory, openFilesLimit())
	a := &acceptor{
		Listener: l, conf: conf, log: s.cfg.Logger, clients: &s.clients, protocols: s.cfg.Protocols,
		strangers: &connlimit.Limiter{Limit: limit}, members: &connlimit.Limiter{Limit: limit}, authorities: s.cfg.ClientCAs,
		results: make(chan acceptResult), closing: make(chan struct{}),
	}
	a.close = sync.OnceValue(func() error {
		close(a.closing)
		return l.Close()
	})
	go a.run()
	return a
}

// maxClientConns returns how many connections strangers can have, and how many members. Each can use the
// given memory, but at most a third of the files that the process can open: the store and the node need
// the others.
func maxClientConns(memory int64, openFiles uint64) int {
	return int(min(uint64(memory/connlimit.ConnSize), openFiles/3))
}

// openFilesLimit returns how many files the process can open.
func openFilesLimit() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32 // cannot happen
	}
	return limit.Cur
}

// Accept returns the next connection for HTTP.
func (a *acceptor) Accept() (net.Conn, error) {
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
			raw := &connection{Conn: conn, all: a.clients}
			go a.handshake(raw, a.strangers.Admit(raw))
		} else if !a.deliver(nil, err) {
			return
		}
	}
}

// deliver passes a connection or an error to Accept. It reports false if the listener is closed,
// and then closes the connection.
func (a *acceptor) deliver(conn net.Conn, err error) bool {
	select {
	case a.results <- acceptResult{conn, err}:
		return true
	case <-a.closing:
		if conn != nil {
			_ = conn.Close() // the server is shutting down
		}
		return false
	}
}

// handshake does the TLS handshake and passes the connection to the handler of its protocol.
func (a *acceptor) handshake(raw *connection, counted *connlimit.Conn) {
	if a.conf == nil {
		a.deliver(counted.HTTP(counted), nil)
		return
	}
	conn := tls.Server(counted, a.conf)
	err := raw.SetDeadline(time.Now().Add(handshakeTimeout))
	if err == nil {
		err = counted.Handshake(conn.Handshake)
	}
	if err == nil {
		err = raw.SetDeadline(time.Time{})
	}
	if err != nil {
		a.log.Debug("TLS handshake failed", "from", raw.RemoteAddr(), "err", err)
		connlimit.RejectPlainHTTP(err)
		_ = counted.Close() // the handshake error is the one to report
		return
	}
	state := conn.ConnectionState()
	raw.recordCertificates(state.PeerCertificates)
	switch isMember := a.isClusterClient(state.PeerCertificates); {
	case len(state.VerifiedChains) > 0 && a.protocols[state.NegotiatedProtocol] != nil, // another server
		isMember && slices.Contains(state.PeerCertificates[0].Subject.Organization, user.SystemPrivilegedGroup):
		counted.Move(nil)
	case isMember:
		counted.Move(a.members)
	}
	if serve := a.protocols[state.NegotiatedProtocol]; serve != nil {
		raw.untrack() // the handler decides whom it trusts
		serve(conn)
	} else {
		a.deliver(counted.HTTP(conn), nil)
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
