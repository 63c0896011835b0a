package authn

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
)

const (
	// proofPrefix also separates these signatures from all others of the same key, such as those of TLS.
	proofPrefix = "skiff-certificate."
	// maxProofLifetime is how far in the future a proof may end: a week, and an hour for clocks that differ.
	maxProofLifetime = 7*24*time.Hour + time.Hour
	// maxProof, in bytes, and maxProofChain bound the work that an anonymous client can cause.
	maxProof, maxProofChain = 8 << 10, 3
)

// certificateProof authenticates tokens that the owner of a client certificate has signed with its key. They are for
// web pages, which cannot choose a certificate for TLS:
//
//	skiff-certificate.BASE64URL(claims).BASE64URL(signature of all before this dot)
//
// The certificate is checked for each request as if it came from TLS, so a token has its rights and ends with it at the
// latest. No server keeps a session.
type certificateProof struct{ clientCertificate }

type proofClaims struct {
	// Chain has the certificate and its intermediate CAs, in DER.
	Chain [][]byte `json:"x5c"`
	// Expires is in seconds since 1970.
	Expires int64 `json:"exp"`
}

// AuthenticateToken implements authenticator.Token.
func (p certificateProof) AuthenticateToken(ctx context.Context, text string) (*authenticator.Response, bool, error) {
	if !strings.HasPrefix(text, proofPrefix) {
		return nil, false, nil
	}
	u, err := p.user(ctx, text)
	if err != nil {
		return nil, false, fmt.Errorf("proof of a client certificate: %w", err)
	}
	return &authenticator.Response{User: u}, true, nil
}

func (p certificateProof) user(ctx context.Context, text string) (user.Info, error) {
	encoded, signature, _ := strings.Cut(text[len(proofPrefix):], ".")
	if len(text) > maxProof {
		return nil, errors.New("it is too long")
	}
	chain, expires, err := parseProofClaims(encoded)
	if err != nil {
		return nil, err
	}
	if left := expires.Sub(p.verify.now()); left <= 0 || left > maxProofLifetime {
		return nil, errors.New("it has expired, or lasts longer than a week")
	}
	u, err := p.verify.user(chain)
	switch {
	case err != nil:
		return nil, err
	case !signedBy(chain[0].PublicKey, proofPrefix+encoded, signature):
		return nil, errors.New("it is not signed by the certificate's key")
	case u == nil:
		return nil, errors.New("the certificate has no common name")
	case slices.Contains(u.GetGroups(), user.NodesGroup):
		// The connections of a revoked node are found by their certificates.
		return nil, errors.New("nodes must use their certificates for TLS")
	}
	return u, p.revoked(ctx, chain[0])
}

func parseProofClaims(encoded string) (chain []*x509.Certificate, expires time.Time, err error) {
	var claims proofClaims
	data, err := base64.RawURLEncoding.DecodeString(encoded)
	if err == nil {
		err = json.Unmarshal(data, &claims)
	}
	if err != nil {
		return nil, expires, err
	}
	if len(claims.Chain) == 0 || len(claims.Chain) > maxProofChain {
		return nil, expires, fmt.Errorf("it has %d certificates", len(claims.Chain))
	}
	for _, der := range claims.Chain {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, expires, err
		}
		chain = append(chain, cert)
	}
	return chain, time.Unix(claims.Expires, 0), nil
}

// signedBy verifies a signature in the form that the Web Cryptography API makes: ECDSA (r and s of equal length) or
// RSASSA-PKCS1-v1_5, both with SHA-256, or Ed25519.
func signedBy(key crypto.PublicKey, message, encoded string) bool {
	signature, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return false
	}
	sum := sha256.Sum256([]byte(message))
	switch key := key.(type) {
	case *ecdsa.PublicKey:
		half := len(signature) / 2
		return ecdsa.Verify(key, sum[:], new(big.Int).SetBytes(signature[:half]), new(big.Int).SetBytes(signature[half:]))
	case *rsa.PublicKey:
		return rsa.VerifyPKCS1v15(key, crypto.SHA256, sum[:], signature) == nil
	case ed25519.PublicKey:
		return ed25519.Verify(key, []byte(message), signature)
	}
	return false
}

// Prove returns the token for a client certificate; see certificateProof.
func Prove(pair tls.Certificate, expires time.Time) (token string, err error) {
	claims, _ := json.Marshal(proofClaims{pair.Certificate, expires.Unix()}) // plain data
	message := proofPrefix + base64.RawURLEncoding.EncodeToString(claims)
	var signature []byte
	switch sum := sha256.Sum256([]byte(message)); key := pair.PrivateKey.(type) {
	case *ecdsa.PrivateKey:
		r, s, err := ecdsa.Sign(rand.Reader, key, sum[:])
		if err != nil {
			return "", err
		}
		size := (key.Params().BitSize + 7) / 8
		signature = append(r.FillBytes(make([]byte, size)), s.FillBytes(make([]byte, size))...)
	case *rsa.PrivateKey:
		signature, err = rsa.SignPKCS1v15(nil, key, crypto.SHA256, sum[:])
	case ed25519.PrivateKey:
		signature = ed25519.Sign(key, []byte(message))
	}
	return message + "." + base64.RawURLEncoding.EncodeToString(signature), err
}
