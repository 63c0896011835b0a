package cis

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/agent/kubelet"
)

// nodeAPI is the address of the node's API on this box.
var nodeAPI = fmt.Sprintf("127.0.0.1:%d", kubelet.DefaultPort)

// weak returns the TLS 1.2 cipher suites that the benchmark does not list.
func weak() (ids []uint16) {
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if slices.Contains(s.SupportedVersions, tls.VersionTLS12) && (!strings.HasPrefix(s.Name, "TLS_ECDHE_") || !strings.Contains(s.Name, "_GCM_") && !strings.Contains(s.Name, "CHACHA20")) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// shake does a TLS handshake and returns the connection's state.
func shake(ctx context.Context, address string, config *tls.Config) (tls.ConnectionState, error) {
	config.InsecureSkipVerify = config.RootCAs == nil //nolint:gosec // only the ciphers are looked at then
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	if err != nil {
		return tls.ConnectionState{}, err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState(), nil
}

func (t *Target) api() (string, error) {
	u, err := url.Parse(t.Config.Host)
	if err != nil {
		return "", err
	}
	return u.Host, nil
}

func apiCiphers(ctx context.Context, t *Target) finding {
	address, err := t.api()
	if err != nil {
		return unknown(err)
	}
	return ciphers(ctx, address)
}

func nodeCiphers(ctx context.Context, _ *Target) finding { return ciphers(ctx, nodeAPI) }

// ciphers checks that a server rejects weak ciphers and old TLS versions.
func ciphers(ctx context.Context, address string) finding {
	if _, err := shake(ctx, address, &tls.Config{}); err != nil { //nolint:gosec // it is the server's choice that counts
		return unknown(err)
	}
	s, err := shake(ctx, address, &tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: weak()}) //nolint:gosec // see above
	if err == nil {
		return fail(fmt.Sprintf("%s negotiates %s", address, tls.CipherSuiteName(s.CipherSuite)), "this version has no flag for it")
	}
	if s, err = shake(ctx, address, &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}); err == nil { //nolint:gosec // see above
		return fail(fmt.Sprintf("%s negotiates %s", address, tls.VersionName(s.Version)), "this version has no flag for it")
	}
	return pass("%s refuses clients that only have weak ciphers, or no TLS 1.2", address)
}

// authority reads a CA's certificate from the data directory.
func (t *Target) authority(name string) (*x509.CertPool, error) {
	b, err := os.ReadFile(t.in("pki", name))
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(b) {
		return nil, fmt.Errorf("%s has no certificate", name)
	}
	return pool, nil
}

func serverCertificate(ctx context.Context, t *Target) finding {
	address, err := t.api()
	if err != nil {
		return unknown(err)
	}
	return t.verify(ctx, address, "", "server-ca.crt")
}

func nodeCertificate(ctx context.Context, t *Target) finding {
	authority := "kubelet-serving-ca.crt" // the kubelets' own CA, if there is one
	if _, err := os.Stat(t.in("pki", authority)); err != nil {
		authority = "server-ca.crt"
	}
	node, _, err := t.flag("node-name")
	if err != nil {
		return unknown(err)
	}
	if node == "" {
		node, _ = os.Hostname()
	}
	return t.verify(ctx, nodeAPI, node, authority)
}

// verify checks the certificate that is served at an address.
func (t *Target) verify(ctx context.Context, address, name, authority string) finding {
	pool, err := t.authority(authority)
	if err != nil {
		return unknown(err)
	}
	s, err := shake(ctx, address, &tls.Config{RootCAs: pool, ServerName: name, MinVersion: tls.VersionTLS12})
	var refused *tls.CertificateVerificationError
	switch {
	case errors.As(err, &refused):
		return fail(fmt.Sprintf("%s: %v", address, refused.Err), "restart the server, which renews it")
	case err != nil:
		return unknown(err)
	}
	return pass("%s has a certificate of the cluster's CA, valid until %s; it is renewed automatically", address, s.PeerCertificates[0].NotAfter.Format(time.DateOnly))
}

// certificateFile checks the certificate in one of the server's files.
func certificateFile(name string) look {
	return func(_ context.Context, t *Target) finding {
		b, err := os.ReadFile(t.in("pki", name))
		if err != nil {
			return unknown(err)
		}
		for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
			if block.Type != "CERTIFICATE" {
				continue
			}
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return unknown(err)
			}
			if time.Now().After(cert.NotAfter) {
				return fail(fmt.Sprintf("it expired on %s", cert.NotAfter.Format(time.DateOnly)), "restart the server, which renews it")
			}
			return pass("%s belongs to %s, valid until %s; it is renewed automatically", t.in("pki", name), cert.Subject.CommonName, cert.NotAfter.Format(time.DateOnly))
		}
		return fail(t.in("pki", name)+" has no certificate", "restart the server, which renews it")
	}
}

func certificateKey(ctx context.Context, t *Target) finding {
	return mode(0o600, func(t *Target) string { return t.in("pki", "service-account*.key") })(ctx, t)
}

// clientAuthority checks that the API server accepts the administrator's certificate.
func clientAuthority(ctx context.Context, t *Target) finding {
	code, err := t.get(ctx, "/api/v1/nodes", true, "")
	switch {
	case err != nil:
		return unknown(err)
	case code != 200:
		return fail(fmt.Sprintf("the administrator's certificate is answered with %d", code), "check the server's log")
	}
	return pass("the administrator's certificate, signed by %s, is accepted", t.in("pki", "client-ca.crt"))
}

// rootCA verifies the server's certificate as a pod would, with only the CAs in the config map.
// During a CA rotation there are several.
func rootCA(ctx context.Context, t *Target) finding {
	address, err := t.api()
	if err != nil {
		return unknown(err)
	}
	cm, err := t.Client.CoreV1().ConfigMaps(metav1.NamespaceDefault).Get(ctx, "kube-root-ca.crt", metav1.GetOptions{})
	if err != nil {
		return unknown(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(cm.Data["ca.crt"]))
	_, err = shake(ctx, address, &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12})
	var refused *tls.CertificateVerificationError
	switch {
	case errors.As(err, &refused):
		return fail(fmt.Sprintf("the ConfigMap kube-root-ca.crt does not verify the server's certificate: %v", refused.Err), "delete the ConfigMap, the server creates it again")
	case err != nil:
		return unknown(err)
	}
	return pass("the ConfigMap kube-root-ca.crt verifies the server's certificate")
}

// closed checks that nothing listens on a port of an upstream component.
func closed(port int) look {
	return func(ctx context.Context, _ *Target) finding {
		address := fmt.Sprintf("127.0.0.1:%d", port)
		conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
		if err != nil {
			return pass("nothing listens on port %d", port)
		}
		conn.Close()
		return warn(fmt.Sprintf("something listens on port %d", port), "find out what: ss -tlnp")
	}
}
