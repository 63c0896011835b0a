package join

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/connrotation"

	"skiff/internal/chans"
	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
)

// NodeIdentity is a node's membership in a cluster. It is safe for concurrent use.
type NodeIdentity struct {
	// conns tracks the connections to servers.
	conns  *connrotation.Dialer
	closed atomic.Bool
	cfg    Config
	log    *slog.Logger
	dir    nodeDir
	key    *ecdsa.PrivateKey
	// authorities are the CAs that servers are verified with. Only Run changes them.
	authorities []*x509.Certificate
	// otherCluster is the error for a token of another cluster, nil if the token is missing or
	// matches.
	otherCluster error
	// reported is the CA generation in the Node's annotation.
	reported string
	// server is the address that the user configured.
	server    string
	transport *serverTransport
	clock     *serverClock
	// refused is why a server rejected the node's certificate, nil if none did.
	refused error
	// deleted reports whether the Node object did not exist at the start.
	deleted bool
	// jitter, between 0 and 1, spreads the certificate renewals of the nodes.
	jitter float64

	client, serving atomic.Pointer[nodeCertificate]
	// wake makes Run check the certificates immediately.
	wake chan struct{}

	mu        sync.Mutex
	info      clusterinfo.Info
	watchers  []func(clusterinfo.Info)
	addresses []netip.Addr
}

// RESTConfig returns the configuration for API clients that authenticate as the node. Their
// requests share one connection to a server that answers. Clients keep working when the certificate
// is renewed or a server's address changes.
func (m *NodeIdentity) RESTConfig() *rest.Config { return m.restConfig() }

// Servers returns the addresses of the cluster's servers, HOST:PORT, in the order in which the node
// tries them.
func (m *NodeIdentity) Servers() []string { return m.transport.orderedServers() }

// Server returns the address of the server that gets the node's requests, HOST:PORT, "" if there is none yet.
func (m *NodeIdentity) Server() string { return m.transport.connectedServer() }

// Dial opens a TLS connection to one of the Servers with the node's certificate. protocols are for
// ALPN.
func (m *NodeIdentity) Dial(ctx context.Context, server string, protocols ...string) (net.Conn, error) {
	return m.transport.connectTo(ctx, server, protocols...)
}

// AuthorityHash returns the hash, as in tokens, of the cluster's server CA when the node started.
func (m *NodeIdentity) AuthorityHash() string { return pki.HashOfCertificate(m.authorities[0]) }

// Key returns the node's private key. It stays the same until the node's directory is removed.
func (m *NodeIdentity) Key() crypto.Signer { return m.key }

// certificate returns the node's client certificate, nil if there is none yet.
func (m *NodeIdentity) certificate() *tls.Certificate {
	if c := m.client.Load(); c != nil {
		return &c.tls
	}
	return nil
}

// ServingCertificate returns the certificate of the node's API. It is for
// tls.Config.GetCertificate.
func (m *NodeIdentity) ServingCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if c := m.serving.Load(); c != nil {
		return &c.tls, nil
	}
	return nil, errors.New("the node has no serving certificate yet")
}

// ClientCAs returns the CAs that verify clients of the node's API.
func (m *NodeIdentity) ClientCAs() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(m.Info().ClientCA)
	return pool
}

// Info returns the last known cluster information.
func (m *NodeIdentity) Info() clusterinfo.Info {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.info
}

// OnInfo registers f, which is called whenever the cluster information changes.
func (m *NodeIdentity) OnInfo(f func(clusterinfo.Info)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.watchers = append(m.watchers, f)
}

// Reconnect closes all connections to servers. Without it, it can take minutes to detect a dead
// connection.
func (m *NodeIdentity) Reconnect() { m.conns.CloseAll() }

// Close closes the connections to servers. No request may be in progress.
func (m *NodeIdentity) Close() {
	m.closed.Store(true)
	m.conns.CloseAll()
}

// dial opens a TCP connection. net/http keeps dialing for requests that were canceled, so
// connections that are established after Close are closed here.
func (m *NodeIdentity) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := m.conns.DialContext(ctx, network, address)
	if err == nil && m.closed.Load() {
		_ = conn.Close() // no request waits for it
		return nil, net.ErrClosed
	}
	return conn, err
}

// SetAddresses requests a serving certificate for these addresses. If they have changed, it closes
// the connections to servers, which use the old ones.
func (m *NodeIdentity) SetAddresses(ips []netip.Addr) {
	m.mu.Lock()
	moved := len(m.addresses) > 0 && !slices.Equal(m.addresses, ips)
	m.addresses = slices.Clone(ips)
	m.mu.Unlock()
	if moved {
		m.Reconnect()
	}
	m.checkCertificates()
}

// checkCertificates makes Run check the certificates.
func (m *NodeIdentity) checkCertificates() {
	chans.Notify(m.wake)
}

// rotationSpread is the period over which nodes request certificates after a CA rotation.
const rotationSpread = 5 * time.Second

// updateInfo stores the cluster information from a server and notifies the watchers.
func (m *NodeIdentity) updateInfo(i clusterinfo.Info) error {
	var err error
	if m.transport.connectedServer() == m.server {
		err = m.dir.saveServer(m.cfg.Server)
	}
	m.mu.Lock()
	same, renewed := m.info.Equal(i), m.info.Authorities != i.Authorities || !bytes.Equal(m.info.KubeletCA, i.KubeletCA)
	m.info = i
	watchers := slices.Clone(m.watchers)
	m.mu.Unlock()
	if same {
		return err
	}
	m.transport.setServers(hostPorts(i.Servers))
	if renewed {
		// Spread the requests of the nodes.
		time.AfterFunc(time.Duration(m.jitter*float64(rotationSpread)), m.checkCertificates)
	}
	for _, f := range watchers {
		f(i)
	}
	return errors.Join(err, m.dir.saveInfo(i))
}
