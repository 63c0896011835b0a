package ingressconfig

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
)

// KeyPair is like tls.X509KeyPair, but the leaf only has NotAfter, IPAddresses and DNSNames, which are sorted, distinct and
// in lower case. Other fields, such as URIs, can take fifty times as much memory as their encoding.
func KeyPair(chain, key []byte) (*tls.Certificate, error) {
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, err
	}
	names := pair.Leaf.DNSNames
	for i := range names {
		names[i] = strings.ToLower(names[i])
	}
	slices.Sort(names)
	pair.Leaf = &x509.Certificate{NotAfter: pair.Leaf.NotAfter, IPAddresses: pair.Leaf.IPAddresses, DNSNames: slices.Clone(slices.Compact(names))}
	return &pair, nil
}
