// Package peertls carries the connections between the stores of a cluster's servers over the HTTPS
// port, with mutual TLS. Both ends have certificates of a CA that signs nothing else
// (pki.PKI.Peer), so certificates of nodes and users are not accepted.
//
//	n := peertls.New(address)
//	store, err := cluster.Open(cluster.Config{Network: n, ...})
//	err = n.SetIdentity(p, "box") // until then, Dial waits
//	conf := &tls.Config{GetConfigForClient: n.ConfigFor, ...}
//	api.Config{Protocols: map[string]func(net.Conn){peertls.Protocol: n.Handle}}
package peertls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skiff/internal/host/hostnet"
	"skiff/internal/host/userlimit"
	"skiff/internal/network/tlsconfig"
	"skiff/internal/pki"
)

// handshakeTimeout is the timeout for TLS handshakes in Serve.
const handshakeTimeout = 10 * time.Second

// Protocol is the ALPN protocol name of these connections.
const Protocol = "skiff-peer/1"

// Network implements rpc.Network of package store/rpc.
type Network struct {
	address func() string
	// own is this server's identity. It is nil until SetIdentity sets it and closes identified.
	own        atomic.Pointer[identity]
	identified chan struct{}

	// handlers serve the protocols other than the store's.
	handlers map[string]func(net.Conn)

	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once

	mu sync.Mutex
	// open are the connections from and to other servers.
	open map[*peerConn]struct{}
}

// peerConn is a connection with another server.
type peerConn struct {
	*tls.Conn
	network *Network
}

// Close implements net.Conn.
func (c *peerConn) Close() error {
	c.network.mu.Lock()
	delete(c.network.open, c)
	c.network.mu.Unlock()
	return c.Conn.Close()
}

// trusted returns an error unless a current CA has signed the other server's certificate.
func (c *peerConn) trusted() error {
	chain := c.ConnectionState().PeerCertificates
	opts := x509.VerifyOptions{Roots: c.network.own.Load().authority.Pool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, signer := range chain[1:] {
		opts.Intermediates.AddCert(signer)
	}
	_, err := chain[0].Verify(opts)
	return err
}

// track makes a connection known to CloseUntrusted, which may have run since its handshake began.
func (n *Network) track(conn *tls.Conn) (*peerConn, error) {
	c := &peerConn{conn, n}
	n.mu.Lock()
	n.open[c] = struct{}{}
	n.mu.Unlock()
	if err := c.trusted(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

type identity struct {
	authority   *pki.Authority
	certificate *pki.Certificate
}

// New returns a Network for a server. address returns the host:port at which others reach the
// server. It is called each time, because the address may change.
func New(address func() string) *Network {
	return &Network{address: address, handlers: map[string]func(net.Conn){}, identified: make(chan struct{}), conns: make(chan net.Conn), closed: make(chan struct{}), open: map[*peerConn]struct{}{}}
}

// HandleProtocol makes serve get the connections of another protocol between servers, by its ALPN name. serve
// must close them. HandleProtocol must be called before SetIdentity.
func (n *Network) HandleProtocol(name string, serve func(net.Conn)) { n.handlers[name] = serve }

// SetIdentity sets the server's certificate. It must be called only once.
func (n *Network) SetIdentity(p *pki.PKI, server string) error {
	c, err := p.Certificate(pki.Peer(server))
	if err != nil {
		return err
	}
	n.own.Store(&identity{p.Peer, c})
	close(n.identified)
	return nil
}

// ConfigFor returns the configuration for connections from other servers, nil for all others. It is
// meant for tls.Config.GetConfigForClient.
func (n *Network) ConfigFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	own := n.own.Load()
	if own == nil {
		return nil, nil
	}
	i := slices.IndexFunc(hello.SupportedProtos, func(name string) bool { return name == Protocol || n.handlers[name] != nil })
	if i < 0 {
		return nil, nil
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{hello.SupportedProtos[i]}, GetCertificate: own.certificate.GetCertificate,
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: own.authority.Pool(),
	}, nil
}

// Handle accepts a connection from another server after the TLS handshake.
func (n *Network) Handle(conn net.Conn) {
	secure, ok := conn.(*tls.Conn)
	if !ok || n.own.Load() == nil || len(secure.ConnectionState().PeerCertificates) == 0 {
		_ = conn.Close() // not authenticated
		return
	}
	t, err := n.track(secure)
	if err != nil {
		return // the other server sees that the connection is closed
	}
	if serve := n.handlers[secure.ConnectionState().NegotiatedProtocol]; serve != nil {
		serve(t)
		return
	}
	select {
	case n.conns <- t:
	case <-n.closed:
		_ = t.Close() // the server is shutting down
	}
}

// CloseUntrusted closes the connections whose certificates the current CA has not signed. Servers
// that have completed the CA rotation open new ones.
func (n *Network) CloseUntrusted() {
	n.mu.Lock()
	all := slices.Collect(maps.Keys(n.open))
	n.mu.Unlock()
	for _, c := range all {
		if c.trusted() != nil {
			_ = c.Close() // the peer is no longer trusted
		}
	}
}

// Serve accepts connections on a port that only other servers use, until l is closed.
func (n *Network) Serve(l net.Listener) error {
	conf := &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		own, err := n.ConfigFor(hello)
		if err == nil && own == nil {
			err = errors.New("only servers of the cluster can connect to this port")
		}
		return own, err
	}}
	for {
		raw, err := userlimit.Accept(l)
		if err != nil {
			return err
		}
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
			defer cancel()
			conn := tls.Server(raw, conf)
			if err := conn.HandshakeContext(ctx); err != nil {
				_ = raw.Close() // the handshake error matters more
				return
			}
			n.Handle(conn)
		}()
	}
}

// Accept implements net.Listener.
func (n *Network) Accept() (net.Conn, error) {
	select {
	case conn := <-n.conns:
		return conn, nil
	case <-n.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (n *Network) Close() error {
	n.once.Do(func() { close(n.closed) })
	return nil
}

// Addr implements net.Listener.
func (n *Network) Addr() net.Addr { return addr(n.address()) }

type addr string

// Network implements net.Addr.
func (addr) Network() string { return "tcp" }

func (a addr) String() string { return string(a) }

// Dial implements rpc.Network. It waits for SetIdentity, because a store may open and dial other
// servers before.
func (n *Network) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.DialProtocol(ctx, address, Protocol)
}

// DialProtocol is like Dial, for a protocol of HandleProtocol.
func (n *Network) DialProtocol(ctx context.Context, address, protocol string) (net.Conn, error) {
	select {
	case <-n.identified:
	case <-ctx.Done():
		return nil, fmt.Errorf("connect to server %s: %w", address, ctx.Err())
	}
	own := n.own.Load()
	dialer := tls.Dialer{NetDialer: hostnet.DirectDialer(), Config: &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, ServerName: pki.PeerName, CurvePreferences: tlsconfig.ClusterCurves,
		RootCAs: own.authority.Pool(), GetClientCertificate: own.certificate.GetClientCertificate,
	}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if secure, ok := conn.(*tls.Conn); ok {
		conn, err = n.track(secure)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to server %s: %w", address, err)
	}
	return conn, nil
}
