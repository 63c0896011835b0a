package authn

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"

	"skiff/internal/metric"
)

// clientCertificate authenticates by a verified client certificate. The common name is the user,
// and the organizations are the groups.
type clientCertificate struct {
	verify  *verifier
	revoked func(context.Context, *x509.Certificate) error
	// lifetimes are the remaining lifetimes of the certificates of requests.
	lifetimes *metric.Durations
}

// lifetimeBuckets are the same as upstream's.
var lifetimeBuckets = []float64{0, 1800, 3600, 7200, 21600, 43200, 86400, 172800, 345600, 604800, 2592000, 7776000, 15552000, 31104000}

func newLifetimes() *metric.Durations {
	return metric.NewDurations("apiserver_client_certificate_expiration_seconds",
		"Distribution of the remaining lifetime on the certificate used to authenticate a request.", lifetimeBuckets)
}

func newClientCertificate(ca func() *x509.CertPool, now func() time.Time, revoked func(context.Context, *x509.Certificate) error, lifetimes *metric.Durations) clientCertificate {
	if revoked == nil {
		revoked = func(context.Context, *x509.Certificate) error { return nil }
	}
	return clientCertificate{newVerifier(ca, now), revoked, lifetimes}
}

func (c clientCertificate) AuthenticateRequest(req *http.Request) (*authenticator.Response, bool, error) {
	if req.TLS == nil || len(req.TLS.PeerCertificates) == 0 {
		return nil, false, nil
	}
	u, err := c.verify.user(req.TLS.PeerCertificates)
	if err != nil || u == nil {
		return nil, false, err
	}
	if err := c.revoked(req.Context(), req.TLS.PeerCertificates[0]); err != nil {
		return nil, false, err
	}
	c.lifetimes.Observe(req.TLS.PeerCertificates[0].NotAfter.Sub(c.verify.now()))
	return &authenticator.Response{User: u}, true, nil
}

// knownNode authenticates nodes by Config.KnownNode. Nobody vouches for the groups in such a certificate.
type knownNode func(context.Context, *x509.Certificate) bool

func (known knownNode) AuthenticateRequest(req *http.Request) (*authenticator.Response, bool, error) {
	if req.TLS == nil || len(req.TLS.PeerCertificates) == 0 || !known(req.Context(), req.TLS.PeerCertificates[0]) {
		return nil, false, nil
	}
	return &authenticator.Response{User: &user.DefaultInfo{Name: req.TLS.PeerCertificates[0].Subject.CommonName, Groups: []string{user.NodesGroup}}}, true, nil
}

// verifier verifies chains of client certificates. It caches valid ones, because all requests on a
// connection have the same certificate, and verification costs more than most requests.
type verifier struct {
	roots func() *x509.CertPool
	now   func() time.Time

	mu   sync.Mutex
	good map[[sha256.Size]byte]proven
	// by is the CA pool that verified the certificates in good.
	by *x509.CertPool
}

type proven struct {
	until time.Time
	user  user.Info // nil if the certificate has no common name
}

// maxProven is the maximum number of cached certificates. There are about as many as nodes and
// users.
const maxProven = 1024

func newVerifier(roots func() *x509.CertPool, now func() time.Time) *verifier {
	return &verifier{roots: roots, now: now, good: map[[sha256.Size]byte]proven{}}
}

// user returns the user of the chain's first certificate, nil if it has no common name.
func (v *verifier) user(chain []*x509.Certificate) (user.Info, error) {
	leaf, now, roots := chain[0], v.now(), v.roots()
	sum := sha256.Sum256(leaf.Raw)
	v.mu.Lock()
	if roots != v.by {
		clear(v.good)
		v.by = roots
	}
	p, ok := v.good[sum]
	v.mu.Unlock()
	if ok && now.Before(p.until) && !now.Before(leaf.NotBefore) {
		return p.user, nil
	}
	until, err := verify(chain, roots, now)
	if err != nil {
		return nil, err
	}
	u, err := userOf(leaf, sum)
	if err != nil {
		return nil, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.good) >= maxProven {
		clear(v.good)
	}
	if roots == v.by {
		v.good[sum] = proven{until: until, user: u}
	}
	return u, nil
}

// verify returns the earliest expiration time in the chain.
func verify(chain []*x509.Certificate, roots *x509.CertPool, now time.Time) (time.Time, error) {
	opts := x509.VerifyOptions{Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	if len(chain) > 1 {
		opts.Intermediates = x509.NewCertPool()
		for _, c := range chain[1:] {
			opts.Intermediates.AddCert(c)
		}
	}
	chains, err := chain[0].Verify(opts)
	if err != nil {
		return time.Time{}, fmt.Errorf("verifying certificate %s failed: %w", identifier(chain[0]), err)
	}
	until := chain[0].NotAfter
	for _, c := range chains[0] {
		if c.NotAfter.Before(until) {
			until = c.NotAfter
		}
	}
	return until, nil
}

func identifier(c *x509.Certificate) string {
	return fmt.Sprintf("SN=%d, SKID=%s, AKID=%s", c.SerialNumber, colonHex(c.SubjectKeyId), colonHex(c.AuthorityKeyId))
}

func colonHex(b []byte) string {
	parts := make([]string, len(b))
	for i, x := range b {
		parts[i] = fmt.Sprintf("%02X", x)
	}
	return strings.Join(parts, ":")
}

// uidOID is the subject attribute that contains a user's UID (AllowParsingUserUIDFromCertAuth).
var uidOID = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 57683, 2}

func userOf(c *x509.Certificate, sum [sha256.Size]byte) (user.Info, error) {
	if c.Subject.CommonName == "" {
		return nil, nil
	}
	u := &user.DefaultInfo{
		Name:   c.Subject.CommonName,
		Groups: c.Subject.Organization,
		Extra:  map[string][]string{user.CredentialIDKey: {"X509SHA256=" + hex.EncodeToString(sum[:])}},
	}
	for _, n := range c.Subject.Names {
		if !n.Type.Equal(uidOID) {
			continue
		}
		uid, ok := n.Value.(string)
		switch {
		case !ok:
			return nil, errors.New("unable to parse UID into a string")
		case uid == "":
			return nil, errors.New("UID cannot be an empty string")
		case u.UID != "":
			return nil, fmt.Errorf("expected 1 UID, but found multiple: %v", []string{u.UID, uid})
		}
		u.UID = uid
	}
	return u, nil
}
