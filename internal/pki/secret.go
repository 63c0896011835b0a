package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Secret returns a secret for a purpose, which is known only to the servers of the cluster whose
// identities are in dir. It has 160 random bits, encoded as lower-case letters and digits, and
// only changes with a Replacement.
func Secret(dir, purpose string) (string, error) {
	secret, err := secretIn(dir, purpose, 20)
	if err != nil {
		return "", err
	}
	return strings.ToLower(base32.StdEncoding.EncodeToString(secret)), nil
}

// Secret is like the function Secret, but returns 32 bytes.
func (p *PKI) Secret(purpose string) ([]byte, error) { return secretIn(p.dir, purpose, 32) }

// SecretFrom returns what PKI.Secret will return once the cluster's secret is that of a Replacement.
func SecretFrom(root []byte, purpose string) ([]byte, error) { return expand(root, purpose, 32) }

func secretIn(dir, purpose string, size int) ([]byte, error) {
	root, err := clusterSecret(dir)
	if err != nil {
		return nil, err
	}
	return expand(root, purpose, size)
}

func expand(root []byte, purpose string, size int) ([]byte, error) {
	secret, err := hkdf.Expand(sha256.New, root, "skiff "+purpose, size)
	if err != nil {
		return nil, fmt.Errorf("derive a secret: %w", err)
	}
	return secret, nil
}

// clusterSecret returns the secret from which the cluster's other secrets are derived. At first, it
// is derived from the server CA's key. When that CA is replaced, the secret is kept in a file.
func clusterSecret(dir string) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join(dir, clusterSecretFile))
	if err == nil {
		root, err := hex.DecodeString(strings.TrimSpace(string(text)))
		if err != nil || len(root) != sha256.Size {
			return nil, fmt.Errorf("%s is damaged, restore it from a backup", filepath.Join(dir, clusterSecretFile))
		}
		return root, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the cluster's identities: %w", err)
	}
	key, err := os.ReadFile(filepath.Join(dir, serverCA+".key"))
	if err != nil {
		return nil, fmt.Errorf("read the cluster's identities: %w", err)
	}
	root, err := hkdf.Extract(sha256.New, key, nil)
	if err != nil {
		return nil, fmt.Errorf("derive a secret: %w", err)
	}
	return root, nil
}

// deriveKey derives the same key on each server of the cluster.
func deriveKey(dir, purpose string) (*ecdsa.PrivateKey, error) {
	for n := 0; ; n++ {
		raw, err := secretIn(dir, fmt.Sprint(purpose, " ", n), 32)
		if err != nil {
			return nil, err
		}
		// One in 2^32 numbers is not valid for the curve.
		if key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), raw); err == nil || n == 9 {
			return key, err
		}
	}
}
