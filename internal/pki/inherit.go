package pki

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/client-go/util/keyutil"
)

// Heritage has the CAs and keys, in PEM, of a cluster that this one succeeds. Any of them may be missing. A CA's
// file begins with the certificate of its key, which those of its issuers may follow.
type Heritage struct {
	ServerCA, ServerCAKey []byte
	ClientCA, ClientCAKey []byte
	// AccountKeys are the private or public keys of service account tokens.
	AccountKeys []byte
}

// inheritedName marks the certificate of a trusted CA as that of a Heritage.
const inheritedName = "inherited.skiff.invalid"

// Inherit makes the kubeconfigs and tokens of another cluster work with this one, until its CAs are rotated. None
// of the other cluster's private keys is kept:
//
//   - Its server CA signs this one's, so that its clients accept this cluster's servers. It is not trusted here,
//     because it has also signed certificates for nodes, which must not pass for servers.
//   - Its client CA is trusted, see Authority.IsInherited.
//   - Tokens of its keys are accepted.
//
// lost says what cannot be inherited. That does not affect the rest.
func (p *PKI) Inherit(h Heritage) (lost []error, err error) {
	files, err := p.Shared()
	if err != nil {
		return nil, err
	}
	inherit := func(file, effect string, from []byte, add func() ([]byte, error)) {
		if len(from) == 0 {
			return
		}
		if data, err := add(); err != nil {
			lost = append(lost, fmt.Errorf("%s: %w", effect, err))
		} else {
			files[file] = data
		}
	}
	inherit(serverCA+".crt", "old kubeconfigs need the new server CA", h.ServerCA, func() ([]byte, error) {
		return crossSign(p.Server, h.ServerCA, h.ServerCAKey)
	})
	inherit(clientCA+".crt", "old client certificates stop working", h.ClientCA, func() ([]byte, error) {
		return addAnchor(p.Client, h.ClientCA, h.ClientCAKey)
	})
	inherit(serviceAccountKey, "old service account tokens stop working", h.AccountKeys, func() ([]byte, error) {
		public, err := keyutil.ParsePublicKeysPEM(h.AccountKeys)
		if err != nil {
			return nil, err
		}
		keys := &AccountKeys{Sign: p.AccountKeys().Sign}
		for _, key := range public {
			keys.Others = append(keys.Others, AccountKey{Key: key})
		}
		return keys.encode()
	})
	return lost, p.ReplaceShared(files)
}

// readForeign parses a CA that another program has made.
func readForeign(bundle, keyPEM []byte) ([]*x509.Certificate, crypto.Signer, error) {
	_, certs, err := decodePEM(bundle)
	if err != nil {
		return nil, nil, err
	}
	parsed, err := keyutil.ParsePrivateKeyPEM(keyPEM)
	if err != nil {
		return nil, nil, fmt.Errorf("read the key of the CA: %w", err)
	}
	key, ok := parsed.(crypto.Signer)
	if !ok || len(certs) == 0 || !key.Public().(interface{ Equal(crypto.PublicKey) bool }).Equal(certs[0].PublicKey) {
		return nil, nil, errForeignKey
	}
	if time.Now().After(certs[0].NotAfter) {
		return nil, nil, errors.New("the CA has expired")
	}
	return certs, key, nil
}

// crossSign returns the file of own with a chain that leads to the foreign CA.
func crossSign(own *Authority, bundle, keyPEM []byte) ([]byte, error) {
	certs, key, err := readForeign(bundle, keyPEM)
	if err != nil {
		return nil, err
	}
	// The new CA comes between the leaf and all of them.
	for below, c := range certs {
		if c.MaxPathLen >= 0 && c.MaxPathLen <= below {
			return nil, fmt.Errorf("the CA %s allows no further CA below it", c.Subject.CommonName)
		}
	}
	state := own.state.Load()
	chain, err := certifyAuthority(state.cert.Subject.CommonName, &state.key.PublicKey, certs[0], key)
	if err != nil {
		return nil, err
	}
	for _, c := range certs {
		if !selfSigned(c) { // clients may only know the root
			chain = append(chain, EncodeCertificates(c.Raw)...)
		}
	}
	return slices.Concat(state.all, chain), nil
}

// addAnchor returns the file of own with a self-signed certificate of the foreign CA. Its root, if it has one, may
// have signed much else.
func addAnchor(own *Authority, bundle, keyPEM []byte) ([]byte, error) {
	certs, key, err := readForeign(bundle, keyPEM)
	if err != nil {
		return nil, err
	}
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	anchor := &x509.Certificate{
		SerialNumber: serial, RawSubject: certs[0].RawSubject, SubjectKeyId: certs[0].SubjectKeyId, DNSNames: []string{inheritedName},
		NotBefore: notBefore, NotAfter: certs[0].NotAfter,
		// Without intermediates, the issuer of a leaf tells whether it is inherited.
		KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, anchor, anchor, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return slices.Concat(own.History(), EncodeCertificates(der)), nil
}

// IsInherited reports whether a verified leaf is from the CA of a Heritage.
func (a *Authority) IsInherited(leaf *x509.Certificate) bool {
	return slices.ContainsFunc(a.state.Load().inherited, func(subject []byte) bool { return bytes.Equal(subject, leaf.RawIssuer) })
}
