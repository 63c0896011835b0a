package pki

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"skiff/internal/files/atomicfile"
	"skiff/internal/version"
)

// Epoch is the earliest plausible time. A clock that is behind it is unset.
var Epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

var (
	notBefore  = time.Unix(0, 0).UTC()
	noNotAfter = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

// Authority is a CA. Its key can be replaced while it is in use (see PKI.ReplaceShared). It is safe
// for concurrent use.
type Authority struct {
	state atomic.Pointer[authorityState]
}

// authorityState is the state of a CA between two rotations.
type authorityState struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	// trusted are cert and the other trusted self-signed certificates, as PEM.
	trusted []byte
	pool    *x509.CertPool
	// chain are certificates (DER) for the key of cert that earlier CAs have signed.
	chain [][]byte
	// inherited are the subjects of the trusted CAs that Inherit has added.
	inherited [][]byte
	// all is the content of the file: trusted and chain.
	all []byte
}

// Cert returns the certificate of the current signing key.
func (a *Authority) Cert() *x509.Certificate { return a.state.Load().cert }

// PEM returns the certificates with which others verify this CA's certificates: Cert and, during a
// rotation, another one.
func (a *Authority) PEM() []byte { return a.state.Load().trusted }

// History returns PEM and the certificates in which earlier CAs have signed the current key. A
// client that only knows one of those CAs can then verify Cert.
func (a *Authority) History() []byte { return a.state.Load().all }

// Pool returns the certificates of PEM. It returns the same pool until they change.
func (a *Authority) Pool() *x509.CertPool { return a.state.Load().pool }

// Hash returns the hash that identifies the CA in tokens: the SHA-256 of its public key (DER
// SubjectPublicKeyInfo), in hex.
func (a *Authority) Hash() string { return HashOfCertificate(a.Cert()) }

// OldestTrustedHash returns the hash of the oldest trusted CA: during a rotation, that is the old
// one, and otherwise Hash. dir is the directory of the CA's files.
func (a *Authority) OldestTrustedHash(dir string) string {
	former := ReadFormerHashes(dir)
	_, trusted, err := decodePEM(a.PEM())
	if err != nil {
		return a.Hash() // it was read before
	}
	for _, c := range trusted {
		if hash := HashOfCertificate(c); slices.Contains(former, hash) {
			return hash
		}
	}
	return a.Hash()
}

// newAuthorityState parses a CA's file, which starts with the certificate of the key.
func newAuthorityState(data []byte, key *ecdsa.PrivateKey) (*authorityState, error) {
	_, certs, err := decodePEM(data)
	if err != nil {
		return nil, err
	}
	if len(certs) == 0 || !key.PublicKey.Equal(certs[0].PublicKey) {
		return nil, errForeignKey
	}
	s := &authorityState{cert: certs[0], key: key, all: data, pool: x509.NewCertPool()}
	for _, c := range certs {
		if selfSigned(c) {
			s.pool.AddCert(c)
			s.trusted = append(s.trusted, EncodeCertificates(c.Raw)...)
			if slices.Contains(c.DNSNames, inheritedName) {
				s.inherited = append(s.inherited, c.RawSubject)
			}
		} else {
			s.chain = append(s.chain, c.Raw)
		}
	}
	return s, nil
}

var errForeignKey = errors.New("certificate and key do not match")

func selfSigned(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

// openAuthority reads the CA from NAME.crt and NAME.key in dir, and creates missing files. A
// certificate without its key is an error.
func openAuthority(dir, name string) (*Authority, error) {
	crt, keyPath := filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key")
	data, err := os.ReadFile(crt)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return createAuthority(name, crt, keyPath)
	case err != nil:
		return nil, err
	}
	if _, err := os.Stat(keyPath); err != nil {
		return nil, fmt.Errorf("the key of the CA %s is missing, restore it from a backup: %w", crt, err)
	}
	key, err := OpenKey(keyPath)
	if err != nil {
		return nil, err
	}
	state, err := newAuthorityState(data, key)
	if errors.Is(err, errForeignKey) {
		return nil, fmt.Errorf("%s and %s do not match; restore both from a backup", crt, keyPath)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", crt, err)
	}
	a := &Authority{}
	a.state.Store(state)
	return a, nil
}

// createAuthority writes the key before the certificate. A power cut between the two leaves a key,
// which the next start uses.
func createAuthority(name, crt, keyPath string) (*Authority, error) {
	key, err := OpenKey(keyPath)
	if err != nil {
		return nil, err
	}
	data, err := certifyAuthority("skiff-"+name, &key.PublicKey, nil, key)
	if err != nil {
		return nil, fmt.Errorf("create the CA %s: %w", name, err)
	}
	state, err := newAuthorityState(data, key)
	if err != nil {
		return nil, fmt.Errorf("create the CA %s: %w", name, err)
	}
	a := &Authority{}
	a.state.Store(state)
	return a, atomicfile.WriteSync(crt, data, 0o644)
}

// certifyAuthority returns the certificate (PEM) of a CA with the key pub, signed by parent and its
// key. If parent is nil, the certificate is self-signed.
func certifyAuthority(name string, pub *ecdsa.PublicKey, parent *x509.Certificate, key crypto.Signer) ([]byte, error) {
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	tmpl := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{CommonName: name},
		NotBefore:             notBefore,
		NotAfter:              noNotAfter,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	if parent == nil {
		parent = tmpl
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, parent, pub, key)
	if err != nil {
		return nil, err
	}
	return EncodeCertificates(der), nil
}

// ReadHash returns the hash of the server CA in dir, "" if there is none.
func ReadHash(dir string) (string, error) {
	path := filepath.Join(dir, serverCA+".crt")
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	hash, err := HashOf(data)
	if err != nil {
		return "", fmt.Errorf("%s is damaged, restore it from a backup: %w", path, err)
	}
	return hash, nil
}

// HashOf returns the hash (Authority.Hash) of a CA's certificate in PEM.
func HashOf(bundle []byte) (string, error) {
	_, certs, err := decodePEM(bundle)
	if err == nil && len(certs) == 0 {
		err = errors.New("it contains no certificate")
	}
	if err != nil {
		return "", err
	}
	return HashOfCertificate(certs[0]), nil
}

// shortHash returns a hash of 8 hex digits.
func shortHash(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:4])
}

// HashOfCertificate returns the hash (Authority.Hash) of a CA's certificate.
func HashOfCertificate(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// Sign signs tmpl for pub. It sets the serial number, the issuer, and the validity: until life
// after now, or after this build if the clock is unset. The certificate is valid from 1970 on, or from
// tmpl.NotBefore if that is set and the clock is right. It returns the certificate in DER.
func (a *Authority) Sign(tmpl *x509.Certificate, pub crypto.PublicKey, now time.Time, life time.Duration) ([]byte, error) {
	return a.state.Load().sign(tmpl, pub, now, plausible(now).Add(life))
}

func (a *authorityState) sign(tmpl *x509.Certificate, pub crypto.PublicKey, now, end time.Time) ([]byte, error) {
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	t := *tmpl
	t.SerialNumber = serial
	if t.NotBefore.IsZero() || now.Before(Epoch) {
		t.NotBefore = notBefore
	}
	t.NotAfter = end.UTC().Truncate(time.Second)
	t.BasicConstraintsValid = true
	der, err := x509.CreateCertificate(rand.Reader, &t, a.cert, pub, a.key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate of %q: %w", t.Subject.CommonName, err)
	}
	return der, nil
}

// signed reports whether the current key has signed a leaf.
func (a *authorityState) signed(leaf *x509.Certificate) bool {
	return bytes.Equal(leaf.AuthorityKeyId, a.cert.SubjectKeyId)
}

// plausible returns now, or the time of this build if the clock is unset.
func plausible(now time.Time) time.Time {
	if now.Before(Epoch) {
		return version.Built()
	}
	return now
}

func newSerial() (*big.Int, error) {
	limit := new(big.Int).Lsh(big.NewInt(1), 127)
	n, err := rand.Int(rand.Reader, limit)
	if err != nil {
		return nil, fmt.Errorf("make serial number: %w", err)
	}
	return n.Add(n, big.NewInt(1)), nil
}
