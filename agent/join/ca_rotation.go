package join

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/cert"

	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
)

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

// adoptAuthorities makes the node trust the CAs in the cluster's information. It first checks that
// a server has a certificate from one of them, so that a mistake there cannot cut the node off.
func (m *NodeIdentity) adoptAuthorities(ctx context.Context) error {
	bundle := m.Info().ServerCA
	if len(bundle) == 0 {
		return nil // the server runs an earlier version
	}
	certs, err := cert.ParseCertsPEM(bundle)
	if err != nil || slices.EqualFunc(certs, m.authorities, (*x509.Certificate).Equal) {
		return err
	}
	roots := poolOf(certs)
	l := newServerTransport("", m.cfg.Dial, roots, func() *tls.Certificate { return nil }, m.clock, m.server, m.transport.orderedServers()...)
	defer l.close()
	conn, err := l.connect(ctx, "http/1.1")
	if err != nil {
		return fmt.Errorf("no server has a certificate from the cluster's new CAs: %w", err)
	}
	_ = conn.Close() // nothing was sent
	for _, had := range m.authorities {
		if err := pki.AddFormerHash(m.dir.path, pki.HashOfCertificate(had)); err != nil {
			return fmt.Errorf("save the cluster's former CA: %w", err)
		}
	}
	if err := m.dir.saveAuthorities(certs); err != nil {
		return err
	}
	m.authorities = certs
	m.transport.roots.Store(roots)
	m.transport.reconnect()
	return nil
}

// signedBy reports whether the bundle's first CA has signed the certificate. It returns true if the
// bundle is empty, that is, not known yet.
func (c *nodeCertificate) signedBy(bundle []byte) bool {
	certs, err := cert.ParseCertsPEM(bundle)
	return err != nil || bytes.Equal(c.tls.Leaf.AuthorityKeyId, certs[0].SubjectKeyId)
}

// errNoNode is returned while the node is not registered.
var errNoNode = errors.New("there is no Node yet")

// reportAuthorities records in an annotation of the Node that it trusts the current CAs and has
// certificates from them. Servers remove the former CAs once all nodes have done so.
func (m *NodeIdentity) reportAuthorities(ctx context.Context, clients kubernetes.Interface) error {
	generation := m.Info().Authorities
	if generation == m.reported {
		return nil
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]string{clusterinfo.AuthoritiesAnnotation: generation}}})
	if err != nil {
		return err
	}
	_, err = clients.CoreV1().Nodes().Patch(ctx, m.cfg.NodeName, types.MergePatchType, patch, metav1.PatchOptions{})
	if apierrors.IsNotFound(err) {
		return errNoNode
	}
	if err == nil {
		m.reported = generation
	}
	return err
}

// authorityRotated reports whether the token's CA has replaced the CAs that the node knows. One of
// those must have signed it. An unreachable server is an error.
func (m *NodeIdentity) authorityRotated(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	certs, err := fetchAuthorities(ctx, m.cfg.Dial, m.server, m.clock)
	if err != nil {
		return false, err
	}
	return succeeds(m.cfg.Token, certs, m.authorities), nil
}

// succeeds reports whether the token's CA is among a server's certs, and one of the known CAs has signed it.
func succeeds(token pki.Token, certs, known []*x509.Certificate) bool {
	opts := x509.VerifyOptions{Roots: poolOf(known), Intermediates: poolOf(certs), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	return slices.ContainsFunc(certs, func(c *x509.Certificate) bool {
		if token.VerifyAuthority(c) != nil {
			return false
		}
		_, err := c.Verify(opts)
		return err == nil
	})
}
