package podcertificate

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
)

// key is a private key, and the empty certificate request that proves its possession.
type key struct {
	pem, proof []byte
}

func (m *Manager) generate(ctx context.Context, keyType string) (key, error) {
	select {
	case m.generating <- struct{}{}:
		defer func() { <-m.generating }()
	case <-ctx.Done():
		return key{}, ctx.Err()
	}
	private, err := newPrivateKey(keyType)
	if err != nil {
		return key{}, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return key{}, err
	}
	proof, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, private)
	return key{pem: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), proof: proof}, err
}

func newPrivateKey(keyType string) (crypto.Signer, error) {
	switch keyType {
	case "RSA3072":
		return rsa.GenerateKey(rand.Reader, 3072)
	case "RSA4096":
		return rsa.GenerateKey(rand.Reader, 4096)
	case "ECDSAP256":
		return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	case "ECDSAP384":
		return ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	case "ECDSAP521":
		return ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
	case "ED25519":
		_, private, err := ed25519.GenerateKey(rand.Reader)
		return private, err
	}
	return nil, fmt.Errorf("unknown key type %q", keyType)
}
