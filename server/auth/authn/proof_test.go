package authn_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"skiff/server/auth/authn"
)

// holder has a certificate and its key.
type holder struct {
	cert *x509.Certificate
	key  crypto.Signer
}

func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func curveKey() crypto.Signer { return sure(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

// newHolder returns a holder whose certificate is valid for a day. Without a CA, it is one.
func newHolder(ca *holder, key crypto.Signer, name string, groups ...string) *holder {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name, Organization: groups}, NotAfter: time.Now().Add(24 * time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, IsCA: ca == nil, BasicConstraintsValid: true,
	}
	if ca == nil {
		ca = &holder{template, key}
	}
	return &holder{sure(x509.ParseCertificate(sure(x509.CreateCertificate(rand.Reader, template, ca.cert, key.Public(), ca.key)))), key}
}

func (h *holder) proof(lifetime time.Duration) string {
	claims := sure(json.Marshal(map[string]any{"x5c": [][]byte{h.cert.Raw}, "exp": time.Now().Add(lifetime).Unix()}))
	message := "skiff-certificate." + base64.RawURLEncoding.EncodeToString(claims)
	sum := sha256.Sum256([]byte(message))
	var signature []byte
	switch key := h.key.(type) {
	case *ecdsa.PrivateKey:
		r, s, _ := ecdsa.Sign(rand.Reader, key, sum[:])
		signature = append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...)
	case ed25519.PrivateKey:
		signature = ed25519.Sign(key, []byte(message))
	default:
		signature = sure(key.Sign(rand.Reader, sum[:], crypto.SHA256))
	}
	return message + "." + base64.RawURLEncoding.EncodeToString(signature)
}

func TestCertificateProofs(t *testing.T) {
	ca := newHolder(nil, curveKey(), "ca")
	pool := x509.NewCertPool()
	pool.AddCert(ca.cert)
	ann := newHolder(ca, curveKey(), "ann", "staff")
	short, long := ann.proof(time.Hour), ann.proof(48*time.Hour)
	for name, tc := range map[string]struct {
		token    string
		later    time.Duration
		disabled bool
		accepted bool
	}{
		"ECDSA":                 {token: short, accepted: true},
		"RSA":                   {token: newHolder(ca, sure(rsa.GenerateKey(rand.Reader, 2048)), "ann", "staff").proof(time.Hour), accepted: true},
		"Ed25519":               {token: newHolder(ca, ed25519.NewKeyFromSeed(make([]byte, 32)), "ann", "staff").proof(time.Hour), accepted: true},
		"disabled":              {token: short, disabled: true},
		"expired":               {token: short, later: 2 * time.Hour},
		"expired certificate":   {token: long, later: 25 * time.Hour},
		"for a month":           {token: ann.proof(30 * 24 * time.Hour)},
		"another key":           {token: (&holder{ann.cert, curveKey()}).proof(time.Hour)},
		"another CA":            {token: newHolder(newHolder(nil, curveKey(), "ca"), curveKey(), "ann").proof(time.Hour)},
		"prolonged":             {token: long[:strings.LastIndex(long, ".")] + short[strings.LastIndex(short, "."):]},
		"without a signature":   {token: short[:strings.LastIndex(short, ".")]},
		"without a certificate": {token: "skiff-certificate.e30.AAAA"},
		"without a name":        {token: newHolder(ca, curveKey(), "").proof(time.Hour)},
		"revoked":               {token: newHolder(ca, curveKey(), "thief").proof(time.Hour)},
		"node":                  {token: newHolder(ca, curveKey(), "system:node:a", "system:nodes").proof(time.Hour)},
	} {
		t.Run(name, func(t *testing.T) {
			a := authn.New(authn.Config{
				ClientCA: func() *x509.CertPool { return pool }, CertificateProofs: !tc.disabled,
				Now: func() time.Time { return time.Now().Add(tc.later) },
				Revoked: func(_ context.Context, c *x509.Certificate) error {
					if c.Subject.CommonName == "thief" {
						return errors.New("revoked")
					}
					return nil
				},
			})
			resp, ok, err := a.AuthenticateToken(t.Context(), tc.token)
			if ok != tc.accepted {
				t.Fatalf("accepted: %t, %v", ok, err)
			}
			if ok && (resp.User.GetName() != "ann" || strings.Join(resp.User.GetGroups(), " ") != "staff system:authenticated") {
				t.Errorf("user: %+v", resp.User)
			}
		})
	}
}
