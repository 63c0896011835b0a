// Package credentials decides which of the cluster's own certificates and tokens are still valid. While all keys are
// replaced after a theft (carotation.Manager.ReplaceAll), it accepts no tokens and hands out nothing that was made with the
// old keys. See docs/internals/adr/0061-after-a-theft.md.
package credentials

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"

	"skiff/internal/pki"
	"skiff/server/auth/authn/token"
	"skiff/server/cluster/carotation"
	"skiff/server/controllers/csrapproving"
	"skiff/server/controllers/csrsigning"
)

// Guard decides on the credentials that the cluster has issued itself.
type Guard struct {
	PKI      *pki.PKI
	Issuer   *token.Issuer
	NodeKeys *csrapproving.Keyring
	Rotation *carotation.Manager
	IsServer func(name string) bool
}

// Revoked returns an error if a client certificate may no longer be used.
func (g *Guard) Revoked(ctx context.Context, c *x509.Certificate) error {
	if g.PKI.Client.IsInherited(c) && isComponent(c) {
		return fmt.Errorf("%s is a component of the cluster that this one has replaced", c.Subject.CommonName)
	}
	if err := g.RefuseServerName(ctx, c); err != nil {
		return err
	}
	return g.NodeKeys.Revoked(ctx, c)
}

// isComponent reports whether a certificate is that of a node or another part of a cluster, and not that of a user.
// The parts of a former cluster must not act in this one: its kubelets would run the pods a second time.
func isComponent(c *x509.Certificate) bool {
	name := c.Subject.CommonName
	return strings.HasPrefix(name, "system:") && name != pki.Admin().CommonName || slices.Contains(c.Subject.Organization, user.NodesGroup)
}

// RefuseServerName returns an error for the certificate of an agent whose name a server has now.
func (g *Guard) RefuseServerName(_ context.Context, c *x509.Certificate) error {
	return csrapproving.RefuseServerName(c, g.IsServer)
}

// CheckTrusted returns an error if none of the current CAs signed the client certificate.
func (g *Guard) CheckTrusted(_ context.Context, c *x509.Certificate) (err error) {
	for _, a := range []*pki.Authority{g.PKI.Client, g.PKI.FrontProxy} {
		if _, err = c.Verify(x509.VerifyOptions{Roots: a.Pool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err == nil {
			return nil
		}
	}
	return err
}

// UnlessLocked accepts no tokens during the lockdown.
func (g *Guard) UnlessLocked(tokens authenticator.Token) authenticator.Token {
	return authenticator.TokenFunc(func(ctx context.Context, text string) (*authenticator.Response, bool, error) {
		locked := g.PKI.Lockdown() == pki.Locked
		response, ok, err := tokens.AuthenticateToken(ctx, text)
		if ok && locked {
			return nil, false, errors.New("the cluster's keys are being replaced")
		}
		return response, ok, err
	})
}

// UnlessReplacing serves no requests during a replacement.
func (g *Guard) UnlessReplacing(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := g.Rotation.CheckNotReplacing(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// withheld returns v, which was made with the cluster's keys, unless they are being replaced.
func withheld[T any](g *Guard, v T, err error) (none T, _ error) {
	if err = errors.Join(err, g.Rotation.CheckNotReplacing()); err != nil {
		return none, err
	}
	return v, nil
}

// SharedIdentities returns the CAs and keys for a server that joins.
func (g *Guard) SharedIdentities() (map[string][]byte, error) {
	files, err := g.PKI.Shared()
	return withheld(g, files, err)
}

// SignLegacyToken signs the token for a Secret.
func (g *Guard) SignLegacyToken(account *corev1.ServiceAccount, secret *corev1.Secret) (string, error) {
	text, err := g.Issuer.IssueLegacy(account, secret)
	return withheld(g, text, err)
}

// Signers returns the CAs for certificate signing requests.
func (g *Guard) Signers() csrsigning.Config {
	return csrsigning.Config{Client: signer{g, g.PKI.Client}, Serving: signer{g, g.PKI.Kubelet}}
}

type signer struct {
	g  *Guard
	ca *pki.Authority
}

// Sign implements csrsigning.Signer.
func (s signer) Sign(tmpl *x509.Certificate, pub crypto.PublicKey, now time.Time, life time.Duration) ([]byte, error) {
	der, err := s.ca.Sign(tmpl, pub, now, life)
	return withheld(s.g, der, err)
}

// IsKnownNode reports whether a node may authenticate with a certificate that no trusted CA has signed. After a
// replacement, all nodes have such a one at first, and those that were off until they return. Their keys were not on
// the stolen disk, and TLS proves that the client has the key.
func (g *Guard) IsKnownNode(ctx context.Context, c *x509.Certificate) bool {
	return g.PKI.Lockdown() != pki.NoLockdown && g.NodeKeys.IsRecorded(ctx, c) && g.RefuseServerName(ctx, c) == nil
}
