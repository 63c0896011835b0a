package hollow

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/rest"

	"skiff/agent/tunnel"
	"skiff/internal/kube/apiclient"
	"skiff/internal/pki"
)

// Config describes the server of a fleet.
type Config struct {
	// REST is the configuration of a client, of which the address and the CA are used.
	REST *rest.Config
	// DataDir is the server's data directory.
	DataDir string
	// Dial connects to the server.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Fleet is a set of hollow agents.
type Fleet struct {
	cfg    Config
	pki    *pki.PKI
	ctx    context.Context
	cancel context.CancelFunc
	agents errgroup.Group
}

// New returns a fleet without agents, which runs until Stop is called or ctx ends.
func New(ctx context.Context, cfg Config) (*Fleet, error) {
	p, err := pki.Open(pki.Config{Dir: filepath.Join(cfg.DataDir, "pki")})
	if err != nil {
		return nil, err
	}
	f := &Fleet{cfg: cfg, pki: p}
	f.ctx, f.cancel = context.WithCancel(ctx)
	return f, nil
}

// Add creates an agent, and returns when its node exists and its watches are open. It is safe for
// concurrent use.
func (f *Fleet) Add(node string) error {
	cfg, err := f.identity(node)
	if err != nil {
		return err
	}
	a, err := newAgent(node, cfg)
	if err != nil {
		return err
	}
	if err := a.register(f.ctx); err != nil {
		return fmt.Errorf("register %s: %w", node, err)
	}
	for _, w := range watches(node) {
		body, err := a.open(f.ctx, w)
		if err != nil {
			return fmt.Errorf("%s watches %s: %w", node, w.resource, err)
		}
		f.agents.Go(func() error { return f.ignoreStop(drain(body)) })
	}
	f.agents.Go(func() error { return f.ignoreStop(a.keepLease(f.ctx)) })
	f.agents.Go(func() error { return f.ignoreStop(f.keepTunnel(cfg)) })
	return nil
}

// keepTunnel keeps the tunnel open through which the server would reach the node.
func (f *Fleet) keepTunnel(cfg *rest.Config) error {
	server, err := url.Parse(cfg.Host)
	if err != nil {
		return err
	}
	identity, err := rest.TLSConfigFor(cfg)
	if err != nil {
		return err
	}
	return tunnel.Run(f.ctx, tunnel.Config{
		Servers: func() []string { return []string{server.Host} },
		Dial: func(ctx context.Context, address string, protocols ...string) (net.Conn, error) {
			raw, err := f.cfg.Dial(ctx, "tcp", address)
			if err != nil {
				return nil, err
			}
			c := identity.Clone()
			c.NextProtos, c.ServerName = protocols, server.Hostname()
			conn := tls.Client(raw, c)
			return conn, conn.HandshakeContext(ctx)
		},
		NodeAPI: func(context.Context) (net.Conn, error) { return nil, errHollow },
		Allow:   func(netip.AddrPort) bool { return false },
		Log:     slog.Default(),
	})
}

var errHollow = errors.New("a hollow agent has no API")

// Stop stops the agents. It returns the first error of an agent, because the measurements are wrong
// if one has failed.
func (f *Fleet) Stop() error {
	f.cancel()
	return f.agents.Wait()
}

// ignoreStop drops errors that were caused by Stop.
func (f *Fleet) ignoreStop(err error) error {
	if f.ctx.Err() != nil {
		return nil
	}
	return err
}

// life is the lifetime of certificates, longer than any measurement.
const life = 24 * time.Hour

// identity returns the client configuration for the agent of a node, with a connection of its own.
func (f *Fleet) identity(node string) (*rest.Config, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	id := pki.KubeletClient(node)
	cert, err := f.pki.Client.Sign(&x509.Certificate{
		Subject:     pkix.Name{CommonName: id.CommonName, Organization: id.Organizations},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, &key.PublicKey, time.Now(), life)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, err
	}
	cfg := apiclient.Remote(f.cfg.REST.Host, rest.TLSClientConfig{
		CAData:   f.pki.Server.PEM(),
		CertData: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		KeyData:  pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}),
	})
	cfg.Dial = f.cfg.Dial
	return cfg, nil
}
