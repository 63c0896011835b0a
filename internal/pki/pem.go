package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"

	"skiff/internal/files/atomicfile"
)

const (
	pemCertificate = "CERTIFICATE"
	pemECKey       = "EC PRIVATE KEY"
	pemKey         = "PRIVATE KEY"
	pemPublicKey   = "PUBLIC KEY"
)

// NewKey generates a key of the type that all of Skiff's certificates have.
func NewKey() (*ecdsa.PrivateKey, error) {
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
}

func encodeKey(k *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalECPrivateKey(k)
	if err != nil {
		return nil, fmt.Errorf("encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemECKey, Bytes: der}), nil
}

// EncodeCertificates converts certificates from DER to PEM.
func EncodeCertificates(certificates ...[]byte) (text []byte) {
	for _, der := range certificates {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: der})...)
	}
	return text
}

// decodePEM returns the first ECDSA key (nil if there is none) and all
// certificates of data.
func decodePEM(data []byte) (*ecdsa.PrivateKey, []*x509.Certificate, error) {
	var key *ecdsa.PrivateKey
	var certs []*x509.Certificate
	for {
		var b *pem.Block
		if b, data = pem.Decode(data); b == nil {
			return key, certs, nil
		}
		switch b.Type {
		case pemCertificate:
			c, err := x509.ParseCertificate(b.Bytes)
			if err != nil {
				return nil, nil, fmt.Errorf("parse certificate: %w", err)
			}
			certs = append(certs, c)
		case pemECKey, pemKey:
			k, err := parseKey(b)
			if err != nil {
				return nil, nil, err
			}
			key = k
		}
	}
}

func parseKey(b *pem.Block) (*ecdsa.PrivateKey, error) {
	if b.Type == pemECKey {
		return x509.ParseECPrivateKey(b.Bytes)
	}
	k, err := x509.ParsePKCS8PrivateKey(b.Bytes)
	if err != nil {
		return nil, fmt.Errorf("parse key: %w", err)
	}
	ec, ok := k.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("parse key: %T is not an ECDSA key", k)
	}
	return ec, nil
}

// OpenKey reads the key in path, or creates one and syncs it to disk.
func OpenKey(path string) (*ecdsa.PrivateKey, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return createKey(path)
	}
	if err != nil {
		return nil, err
	}
	key, _, err := decodePEM(data)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if key == nil {
		return nil, fmt.Errorf("read %s: it contains no key; restore the file from a backup", path)
	}
	return key, nil
}

func createKey(path string) (*ecdsa.PrivateKey, error) {
	key, err := NewKey()
	if err != nil {
		return nil, fmt.Errorf("create key %s: %w", path, err)
	}
	data, err := encodeKey(key)
	if err != nil {
		return nil, err
	}
	return key, atomicfile.WriteSync(path, data, 0o600)
}

// encodePair returns the certificate's chain and key as PEM.
func encodePair(c *tls.Certificate) (chain, key []byte, err error) {
	ec, ok := c.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return nil, nil, fmt.Errorf("encode certificate: %T is not an ECDSA key", c.PrivateKey)
	}
	if key, err = encodeKey(ec); err != nil {
		return nil, nil, err
	}
	return EncodeCertificates(c.Certificate...), key, nil
}
