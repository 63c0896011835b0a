// Package nodeconn connects the API server to nodes and their pods, for logs, exec, port
// forwarding, proxying and webhooks. Most nodes cannot be dialed, so they open a tunnel to the
// server.
package nodeconn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/network/tlsconfig"
	"skiff/internal/pki"
	"skiff/internal/protocol/volumedata"
	"skiff/server/registry"
	"skiff/server/registry/core"
)

const (
	// dialTimeout is the timeout for connecting to a node.
	dialTimeout = 10 * time.Second
	// idleTimeout is how long an unused connection to a node is kept.
	idleTimeout = 90 * time.Second
	// maxTransports is the maximum number of nodes whose transports are cached.
	maxTransports = 256
)

// Tunnels are the tunnels that nodes have opened to this server.
type Tunnels interface {
	Dial(ctx context.Context, node, address string) (net.Conn, error)
	Has(node string) bool
}

// Config configures a Connector.
type Config struct {
	Nodes corelisters.NodeLister
	// PKI verifies nodes, and Identity is this server's client certificate.
	PKI      *pki.PKI
	Identity *pki.Certificate
	Tunnels  Tunnels
	// LocalNode is the name of this server's own node, "" without one. DialLocalNode connects to
	// its API.
	LocalNode     string
	DialLocalNode func(ctx context.Context) (net.Conn, error)
	// IsServer reports whether a node runs on a server of the cluster.
	IsServer func(node string) bool
	// OtherPodNetwork means that an address in the pod CIDR of one node can be that of a pod on another.
	OtherPodNetwork bool
}

// Connector connects to nodes and their pods. It dials the nodes of servers directly, and reaches
// all others only through the tunnel that they have opened. It does not dial the address in their
// Node objects, because the nodes write it themselves, and it could lead anywhere in the server's
// network. In any case, server and node authenticate each other with certificates. Connector
// implements core.NodeConn.
type Connector struct {
	Config

	mu         sync.Mutex
	transports map[string]*transports
	// roots verify nodes' certificates. They consist of the CAs in kubelet and server.
	roots, kubelet, server *x509.CertPool
}

// transports are the HTTP transports for one node. Nodes do not share them, because connections are
// pooled by address, and two nodes behind NAT may have the same one.
type transports struct {
	checked *http.Transport
	// unchecked does not verify the node's certificate, for clients that request this (kubectl logs
	// --insecure-skip-tls-verify-backend).
	unchecked *http.Transport
	network   *http.Transport
	// data never carries the requests of users, see volumedata.ServerName.
	data *http.Transport
}

// New returns a Connector.
func New(cfg Config) *Connector {
	return &Connector{Config: cfg, transports: map[string]*transports{}}
}

// to returns the transports for a node. "" stands for addresses without a known node.
func (c *Connector) to(node string) *transports {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refreshRoots()
	if w := c.transports[node]; w != nil {
		return w
	}
	if len(c.transports) >= maxTransports {
		c.forget()
	}
	w := c.newTransports(node)
	c.transports[node] = w
	return w
}

// refreshRoots drops all transports when the CAs have changed. The server CA is included, because
// it signed the certificates of agents of earlier versions.
func (c *Connector) refreshRoots() {
	kubelet, server := c.PKI.Kubelet.Pool(), c.PKI.Server.Pool()
	if kubelet == c.kubelet && server == c.server {
		return
	}
	c.roots, c.kubelet, c.server = x509.NewCertPool(), kubelet, server
	c.roots.AppendCertsFromPEM(c.PKI.Kubelet.PEM())
	c.roots.AppendCertsFromPEM(c.PKI.Server.PEM())
	c.forget()
}

// forget drops all transports. Requests in progress finish.
func (c *Connector) forget() {
	for _, w := range c.transports {
		w.checked.CloseIdleConnections()
		w.unchecked.CloseIdleConnections()
		w.data.CloseIdleConnections()
		w.network.CloseIdleConnections()
	}
	clear(c.transports)
}

func (c *Connector) newTransports(node string) *transports {
	api := func(ctx context.Context, _, address string) (net.Conn, error) { return c.dialAPI(ctx, node, address) }
	network := func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.dialNetwork(ctx, node, address)
	}
	data := newTransport(api, &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: volumedata.ServerName(node), GetClientCertificate: c.Identity.GetClientCertificate,
		InsecureSkipVerify: true, VerifyConnection: verifyAs(node, c.roots), CurvePreferences: tlsconfig.ClusterCurves,
	})
	data.MaxIdleConns, data.MaxIdleConnsPerHost, data.IdleConnTimeout, data.ResponseHeaderTimeout = 4, 4, dialTimeout, 2*time.Minute
	return &transports{
		data: data,
		checked: newTransport(api, &tls.Config{
			MinVersion: tls.VersionTLS12, RootCAs: c.roots, ServerName: node, GetClientCertificate: c.Identity.GetClientCertificate,
			CurvePreferences: tlsconfig.ClusterCurves,
		}),
		unchecked: newTransport(api, &tls.Config{
			MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, ServerName: node, GetClientCertificate: c.Identity.GetClientCertificate,
			CurvePreferences: tlsconfig.ClusterCurves,
		}),
		// Like upstream, do not verify the certificates of pods.
		network: newTransport(network, &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true}),
	}
}

func newTransport(dial func(ctx context.Context, network, address string) (net.Conn, error), conf *tls.Config) *http.Transport {
	return &http.Transport{
		DialContext: dial,
		// A non-nil TLSNextProto disables HTTP/2, which does not support upgrades.
		TLSNextProto:    map[string]func(string, *tls.Conn) http.RoundTripper{},
		TLSClientConfig: conf,
		MaxIdleConns:    2,
		IdleConnTimeout: idleTimeout,
		// Without this, requests to a node that does not respond would hang.
		TLSHandshakeTimeout: dialTimeout,

		MaxResponseHeaderBytes: registry.MaxProxiedHead,
	}
}

// Node implements core.NodeConn.
func (c *Connector) Node(_ context.Context, name string) (*core.NodeAddress, error) {
	node, err := c.Nodes.Get(name)
	if err != nil {
		return nil, err
	}
	if !c.isDialled(name) && !c.Tunnels.Has(name) {
		return nil, notConnected(name)
	}
	port := int(node.Status.DaemonEndpoints.KubeletEndpoint.Port)
	for _, kind := range []corev1.NodeAddressType{corev1.NodeInternalIP, corev1.NodeExternalIP, corev1.NodeHostName} {
		for _, a := range node.Status.Addresses {
			if a.Type == kind && port != 0 {
				w := c.to(name)
				return &core.NodeAddress{
					Scheme: "https", Host: net.JoinHostPort(a.Address, strconv.Itoa(port)),
					Transport: w.checked, Insecure: w.unchecked,
				}, nil
			}
		}
	}
	return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("node %q has not reported the address of its kubelet", name))
}

// Network implements core.NodeConn.
func (c *Connector) Network(node string) http.RoundTripper { return c.to(node).network }
