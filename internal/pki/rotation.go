package pki

import (
	"crypto/ecdsa"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Rotation has the files, as returned by Shared, for the two steps that replace all CAs and the key
// for service account tokens.
type Rotation struct {
	// Trusted makes servers trust the new CAs, while the old ones sign.
	Trusted map[string][]byte
	// Signing makes the new CAs sign, while the old ones are still trusted. Certificates are sent
	// together with a certificate of the new CA that the old one has signed, so that clients that
	// only know the old CA accept them.
	Signing map[string][]byte
}

// NewRotation creates successors for all CAs. It does not change anything yet: the files are for
// ReplaceShared, on each server.
func (p *PKI) NewRotation() (*Rotation, error) {
	files, err := p.Shared()
	if err != nil {
		return nil, err
	}
	root, err := clusterSecret(p.dir)
	if err != nil {
		return nil, err
	}
	files[clusterSecretFile] = []byte(hex.EncodeToString(root) + "\n")
	files[formerFile] = formerText(ReadFormerHashes(p.dir), p.Server.Hash())
	s := &Rotation{Trusted: files, Signing: maps.Clone(files)}
	for name, a := range p.authorities() {
		if err := s.addAuthority(name, a.state.Load()); err != nil {
			return nil, fmt.Errorf("create the successor of %s: %w", name, err)
		}
	}
	return s, s.addAccountKeys(p.AccountKeys())
}

func (r *Rotation) addAuthority(name string, old *authorityState) error {
	key, err := NewKey()
	if err != nil {
		return err
	}
	// The CA gets its own name, because some programs look for an issuer by name alone.
	subject := fmt.Sprintf("skiff-%s-%s", name, fingerprint(key))
	root, err := certifyAuthority(subject, &key.PublicKey, nil, key)
	if err != nil {
		return err
	}
	crossSigned, err := certifyAuthority(subject, &key.PublicKey, old.cert, old.key)
	if err != nil {
		return err
	}
	keyPEM, err := encodeKey(key)
	if err != nil {
		return err
	}
	r.Trusted[name+".crt"] = slices.Concat(old.all, root)
	r.Signing[name+".crt"], r.Signing[name+".key"] = slices.Concat(root, crossSigned, old.all), keyPEM
	return nil
}

func (r *Rotation) addAccountKeys(old *AccountKeys) error {
	key, err := NewKey()
	if err != nil {
		return err
	}
	trusted := &AccountKeys{Sign: old.Sign, Others: append([]AccountKey{{Key: &key.PublicKey}}, old.Others...)}
	signing := &AccountKeys{Sign: key, Others: append([]AccountKey{{Key: &old.Sign.PublicKey}}, old.Others...)}
	if r.Trusted[serviceAccountKey], err = trusted.encode(); err != nil {
		return err
	}
	r.Signing[serviceAccountKey], err = signing.encode()
	return err
}

// maxChain limits how many certificates from former CAs a CA keeps.
const maxChain = 2

// Retire returns files without the CAs that no longer sign. Service account tokens of former keys
// are accepted until the given time; if it is zero, they are rejected at once. Keys of earlier
// rotations are always removed.
func Retire(files map[string][]byte, until time.Time) (map[string][]byte, error) {
	left := maps.Clone(files)
	if _, has := left[lockdownFile]; has {
		left[lockdownFile] = []byte(NoLockdown)
	}
	for _, name := range authorities {
		_, certs, err := decodePEM(files[name+".crt"])
		if err != nil || len(certs) == 0 {
			return nil, fmt.Errorf("read the CA %s: %w", name, err)
		}
		kept := EncodeCertificates(certs[0].Raw)
		crossSigned := 0
		for _, c := range certs[1:] {
			if !selfSigned(c) && crossSigned < maxChain {
				kept = append(kept, EncodeCertificates(c.Raw)...)
				crossSigned++
			}
		}
		left[name+".crt"] = kept
	}
	keys, err := readAccountKeys(files[serviceAccountKey])
	if err != nil {
		return nil, fmt.Errorf("read the keys of service accounts: %w", err)
	}
	had := keys.Others
	keys.Others = nil
	for _, other := range had {
		if until.IsZero() || !other.Until.IsZero() {
			continue // no grace period, or a key from an earlier rotation
		}
		keys.Others = append(keys.Others, AccountKey{other.Key, until})
	}
	left[serviceAccountKey], err = keys.encode()
	return left, err
}

// fingerprint returns 8 hex digits that identify a CA's key.
func fingerprint(key *ecdsa.PrivateKey) string {
	raw, err := key.PublicKey.Bytes()
	if err != nil {
		return "" // cannot happen with a valid key
	}
	return shortHash(raw)
}
