package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"time"
)

// Certificates are named by their path without .crt and .key.

// pair is a certificate and its key as PEM.
type pair struct{ Certificate, Key string }

func (p pair) write(path string) {
	write(path+".key", p.Key, 0o600)
	write(path+".crt", p.Certificate, 0o644)
}

func load(path string) tls.Certificate { return must(tls.LoadX509KeyPair(path+".crt", path+".key")) }

func pool(ca string) *x509.CertPool {
	p := x509.NewCertPool()
	p.AppendCertsFromPEM([]byte(read(ca + ".crt")))
	return p
}

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// sign makes a key and its certificate, which is self-signed if ca is "".
func sign(ca string, c *x509.Certificate, years int) pair {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	c.NotBefore, c.NotAfter = time.Now(), time.Now().AddDate(years, 0, 0)
	c.KeyUsage |= x509.KeyUsageKeyEncipherment | x509.KeyUsageDigitalSignature
	signer, chain := tls.Certificate{Leaf: c, PrivateKey: key}, ""
	if ca != "" {
		signer, chain = load(ca), read(ca+".crt")
		c.NotBefore = signer.Leaf.NotBefore
	}
	der := must(x509.CreateCertificate(rand.Reader, c, signer.Leaf, key.Public(), signer.PrivateKey))
	return pair{encode("CERTIFICATE", der) + chain, encode("EC PRIVATE KEY", must(x509.MarshalECPrivateKey(key)))}
}

func newAuthority(name string) pair {
	subject := pkix.Name{CommonName: fmt.Sprintf("%s-ca@%d", name, time.Now().Unix())}
	return sign("", &x509.Certificate{Subject: subject, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, 10)
}

func newClient(ca, user string, groups ...string) pair {
	return sign(ca, &x509.Certificate{Subject: pkix.Name{CommonName: user, Organization: groups}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, 1)
}

func newServing(ca, name string, hosts ...string) pair {
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	for _, host := range append(hosts, "localhost", "127.0.0.1", "::1") {
		if ip := net.ParseIP(host); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	return sign(ca, c, 1)
}

// writeKubeconfig writes the kubeconfig of a component, which refers to files.
func writeKubeconfig(path, server, ca, client string) {
	write(path, fmt.Sprintf(`apiVersion: v1
kind: Config
clusters:
- name: local
  cluster: {server: %q, certificate-authority: %s.crt}
users:
- name: user
  user: {client-certificate: %s.crt, client-key: %[3]s.key}
contexts:
- name: Default
  context: {cluster: local, namespace: default, user: user}
current-context: Default
`, server, ca, client), 0o600)
}
