package translate

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/ingressconfig"
)

const (
	maxChainBytes = 32 << 10
	// maxKeyBytes is enough for RSA with 4096 bits. Each handshake with a larger key would take very long.
	maxKeyBytes = 2500
)

// ParseCertificate returns the leaf certificate of a TLS Secret, if it matches the key. See ingressconfig.KeyPair for its fields.
func ParseCertificate(s *corev1.Secret) (*x509.Certificate, error) {
	chain, key := s.Data[corev1.TLSCertKey], s.Data[corev1.TLSPrivateKeyKey]
	if len(chain) == 0 || len(key) == 0 {
		return nil, fmt.Errorf("it lacks %s or %s", corev1.TLSCertKey, corev1.TLSPrivateKeyKey)
	}
	if len(chain) > maxChainBytes || len(key) > maxChainBytes {
		return nil, fmt.Errorf("it is larger than %d KiB", maxChainBytes>>10)
	}
	for block, rest := pem.Decode(key); block != nil; block, rest = pem.Decode(rest) {
		if strings.HasSuffix(block.Type, "PRIVATE KEY") && len(block.Bytes) > maxKeyBytes {
			return nil, errors.New("its key has more than 4096 bits")
		}
	}
	pair, err := ingressconfig.KeyPair(chain, key)
	if err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "tls: "))
	}
	return pair.Leaf, nil
}

// errNoSecret is wrapped in the error for a Secret that does not exist.
var errNoSecret = errors.New("does not exist")

// userCertificate is a valid TLS Secret.
type userCertificate struct {
	secret *corev1.Secret
	leaf   *x509.Certificate
}

// leafOf parses a Secret, unless the certificates of its namespace have too many names already.
func (t *translator) leafOf(secret *corev1.Secret) (*x509.Certificate, error) {
	if leaf := t.leaves[secret]; leaf != nil {
		return leaf, nil
	}
	u := t.usageOf(secret.Namespace)
	if u.nameBytes > maxNameBytes {
		return nil, errors.New("the certificates of its namespace have too many names")
	}
	leaf, err := t.Objects.Certificate(secret)
	if err != nil {
		return nil, err
	}
	u.nameBytes += nameOverhead * (len(leaf.DNSNames) + len(leaf.IPAddresses))
	for _, name := range leaf.DNSNames {
		u.nameBytes += len(name)
	}
	t.leaves[secret] = leaf
	return leaf, nil
}

// certificate returns the certificate in a Secret. It accepts one that has expired, with a warning: no other one would
// work better for clients, and the server's clock may be wrong.
func (t *translator) certificate(o object, namespace, name string) (userCertificate, error) {
	secret := t.Objects.Secret(namespace, name)
	if secret == nil {
		return userCertificate{}, fmt.Errorf("the Secret %s/%s %w", namespace, name, errNoSecret)
	}
	leaf, err := t.leafOf(secret)
	if err != nil {
		return userCertificate{}, fmt.Errorf("the Secret %s/%s is not usable: %w", namespace, name, err)
	}
	if !t.Now.Before(leaf.NotAfter) {
		t.warn(o, "CertificateExpired", "The certificate in the Secret %s/%s expired at %s: clients refuse it", namespace, name, leaf.NotAfter.UTC().Format(time.RFC3339))
	} else {
		t.expireAt(leaf.NotAfter)
	}
	return userCertificate{secret, leaf}, nil
}

// covers reports whether the certificate is valid for a host name or a wildcard.
func (c userCertificate) covers(host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	_, exact := slices.BinarySearch(c.leaf.DNSNames, host)
	_, wildcard := slices.BinarySearch(c.leaf.DNSNames, "*."+parent)
	return host == "" || exact || wildcard && parent != ""
}

// use returns the name by which the configuration refers to the certificate.
func (t *translator) use(c userCertificate) string {
	name := ingressconfig.SecretName("tls", c.secret.Namespace+"/"+c.secret.Name)
	t.out.Copies[name] = c.secret
	return name
}

// automatic asks for a certificate for a host, and returns its name unless the namespace has too many. public allows ACME.
func (t *translator) automatic(o object, host string, public bool) []string {
	r, known := t.out.Automatic[host]
	if u := t.usageOf(o.GetNamespace()); !known && u.automatic == maxAutomatic {
		t.warn(o, "LimitExceeded", "The host %s gets no certificate, because Skiff already provides %d for this namespace: use a wildcard, or a Secret", host, maxAutomatic)
		return nil
	} else if !known {
		u.automatic++
	}
	if !known || public && !r.Public {
		t.out.Automatic[host] = CertificateRequest{Object: o.reference(), Public: public}
	}
	return []string{ingressconfig.CertificateName(host)}
}
