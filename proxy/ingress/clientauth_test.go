package ingress

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/ingressconfig"
)

// issue returns a certificate with its chain, which can sign others. Without an issuer, it is a root.
func (f *fixture) issue(name string, issuer *tls.Certificate) *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	f.must(err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{"backend.test"}, NotAfter: time.Now().Add(time.Hour), SubjectKeyId: []byte(name),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	f.must(err)
	leaf, err := x509.ParseCertificate(der)
	f.must(err)
	return &tls.Certificate{Certificate: append([][]byte{der}, issuer.Certificate...), PrivateKey: key, Leaf: leaf}
}

// addCA returns a root that the next configuration has under its name, and a certificate that it has revoked.
func (f *fixture) addCA(name string) (ca, revoked *tls.Certificate) {
	ca = f.issue(name, nil)
	revoked = f.issue("revoked", ca)
	entries := []x509.RevocationListEntry{{SerialNumber: revoked.Leaf.SerialNumber, RevocationTime: time.Now()}}
	crl, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: ca.Leaf.SerialNumber, RevokedCertificateEntries: entries}, ca.Leaf, ca.PrivateKey.(*ecdsa.PrivateKey))
	f.must(err)
	f.certificates = append(f.certificates, &corev1.Secret{Name: name, Data: map[string][]byte{
		ingressconfig.CAKey:  pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Leaf.Raw}),
		ingressconfig.CRLKey: pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: crl}),
	}})
	return ca, revoked
}

// secureClient speaks HTTP/2 and resumes sessions. It names one server in all handshakes, and shows own if that is not nil.
func (f *fixture) secureClient(serverName string, own *tls.Certificate) *http.Transport {
	config := &tls.Config{ServerName: serverName, InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	if own != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
	}
	client := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", f.secure)
	}}
	f.Cleanup(client.CloseIdleConnections)
	return client
}

// forge returns the response to a request that claims to have a valid certificate, or the error.
func (f *fixture) forge(client *http.Transport, target string) string {
	r, err := http.NewRequestWithContext(f.Context(), http.MethodGet, "https://"+target, nil)
	f.must(err)
	r.Header = http.Header{"Ssl-Client-Verify": {"forged"}, "Ssl_client_subject_dn": {"forged"}, "Ssl-Client-Cert": {"forged"}}
	resp, err := client.RoundTrip(r)
	if err != nil {
		return "no response: " + err.Error()
	}
	defer resp.Body.Close()
	text, err := httputil.DumpResponse(resp, true)
	f.must(err)
	return string(text)
}

func TestClientCertificates(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	ca, revoked := f.addCA("ca")
	other, _ := f.addCA("other")
	ann, stranger := f.issue("ann", ca), f.issue("ann", other)
	f.configure(`
hosts:
- {port: 443, host: a.test, protects: "*", clientAuth: {ca: ca, maxChain: 3}}
- {port: 80, host: a.test, protects: "*", clientAuth: {ca: ca, maxChain: 3}}
- {port: 443, host: other.test, protects: "*", clientAuth: {ca: other}}
- {port: 443, host: strict.test, clientAuth: {ca: ca, handshake: true}}
- {port: 443, protects: tenant, clientAuth: {ca: other}}
routes:
- bindings: [{port: 80, host: a.test}, {port: 443, host: a.test}, {port: 443, host: other.test}, {port: 443, host: open.test}, {port: 443}]
- {bindings: [{port: 443, host: strict.test}], clientAuth: {ca: ca, handshake: true}}
- {bindings: [{port: 443, host: a.test}], matches: [{path: {type: Exact, value: /ann}}], clientAuth: {ca: ca, subject: ^CN=ann$, passCertificate: true}}
- {bindings: [{port: 443, host: a.test}], matches: [{path: {type: Exact, value: /optional}}], clientAuth: {ca: ca, optional: true, errorPage: "https://help.test/"}}
- {bindings: [{port: 443, host: a.test}], matches: [{path: {type: Exact, value: /any}}], clientAuth: {ca: ca, optional: true, unverified: true}}
- {bindings: [{port: 443, host: a.test}], matches: [{path: {type: Exact, value: /missing}}], clientAuth: {ca: missing}}
- {bindings: [{port: 80, host: a.test}], matches: [{path: {type: Exact, value: /.well-known/acme-challenge/x}}]}`)
	for _, c := range []struct {
		serverName, target string
		own                *tls.Certificate
		want               []string
	}{
		{"a.test", "a.test/", ann, []string{"HTTP/2.0 200", `Verify":["SUCCESS"]`, `Subject-Dn":["CN=ann"]`, `Issuer-Dn":["CN=ca"]`, "!BEGIN"}},
		{"a.test", "A.test.:443/", nil, []string{"400", "there is no certificate"}},
		{"a.test", "a.test/", stranger, []string{"400", "unknown authority"}},
		{"a.test", "a.test/", revoked, []string{"400", "revoked"}},
		{"a.test", "a.test/", f.issue("child", revoked), []string{"400", "revoked"}},
		{"a.test", "a.test/", f.issue("b\n\u00e4,CN=x", ann), []string{"200 OK", `CN=b\\0A\\C3\\A4\\,CN=x`}},
		{"a.test", "a.test/", f.issue("grandchild", f.issue("child", ann)), []string{"400", "too long"}},
		{"a.test", "a.test/ann", ann, []string{"200 OK", "-----BEGIN%20CERTIFICATE-----%0A"}},
		{"a.test", "a.test/ann", f.issue("bob", ca), []string{"403"}},
		{"a.test", "a.test/optional", nil, []string{`Verify":["NONE"]`}},
		{"a.test", "a.test/optional", stranger, []string{"302", "https://help.test/"}},
		{"a.test", "a.test/any", stranger, []string{`Verify":["FAILED`}},
		{"a.test", "a.test/missing", ann, []string{"503"}},
		{"a.test", "open.test/", ann, []string{"200 OK", "!Ssl-"}},
		{"open.test", "a.test/", ann, []string{"421"}},
		{"open.test", "strict.test/", nil, []string{"421"}},
		{"other.test", "a.test/", stranger, []string{"421"}},
		{"192.0.2.1", "a.test/", stranger, []string{"421"}},
		{"192.0.2.1", "192.0.2.1/", nil, []string{"200 OK"}},
		{"a.test", "strict.test/", stranger, []string{"400"}},
		{"strict.test", "strict.test/", ann, []string{"200 OK"}},
		{"strict.test", "strict.test/", nil, []string{"no response"}},
		{"strict.test", "strict.test/", revoked, []string{"no response"}},
	} {
		f.expect(fmt.Sprintln(f.forge(f.secureClient(c.serverName, c.own), c.target), "for", c.serverName, c.target), append(c.want, "!forged")...)
	}
	f.expect(f.ask("GET a.test/", "X-Forwarded-Proto: https"), "403")
	f.expect(f.ask("GET a.test/.well-known/acme-challenge/y"), "403")
	f.expect(f.ask("GET a.test/.well-known/acme-challenge/x"), "200 OK")
}

// TestChangedCA checks that neither a connection nor a session outlives the rules by which it was made.
func TestChangedCA(t *testing.T) {
	f := newFixture(t)
	f.setEndpoints("web", f.backend(echo))
	ca, _ := f.addCA("ca")
	f.addCA("next")
	client := f.secureClient("a.test", f.issue("ann", ca))
	f.configure(`routes: [{}]`)
	f.expect(f.forge(client, "a.test"), "200 OK")
	const protected = `{hosts: [{port: 443, protects: shop, clientAuth: {ca: %s}}], routes: [{}]}`
	f.configure(fmt.Sprintf(protected, "ca"))
	f.expect(f.forge(client, "a.test"), "400")
	client.CloseIdleConnections()
	f.expect(f.forge(client.Clone(), "a.test"), "200 OK") // with the same sessions
	client = client.Clone()
	f.expect(f.forge(client, "a.test"), "200 OK")
	f.configure(fmt.Sprintf(protected, "next"))
	f.expect(f.forge(client, "a.test"), "400")
}

// TestBackendsShareNoConnections checks that one that is verified does not get a connection that was made for another one.
func TestBackendsShareNoConnections(t *testing.T) {
	f := newFixture(t)
	ca, _ := f.addCA("ca")
	f.addCA("other")
	backend := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	backend.TLS, backend.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{*f.issue("backend", ca)}}, f.errorLog
	backend.StartTLS()
	t.Cleanup(backend.Close)
	f.setEndpoints("web", backend.Listener.Addr().String())
	f.configure(`
routes:
- {bindings: [{port: 80, host: any}], backends: [{service: web, weight: 1, protocol: https}]}
- {bindings: [{port: 80, host: good}], backends: [{service: web, weight: 1, tls: {ca: ca, serverName: backend.test}}]}
- {bindings: [{port: 80, host: name}], backends: [{service: web, weight: 1, tls: {ca: ca, serverName: backend.test, uris: ["spiffe://a"]}}]}
- {bindings: [{port: 80, host: issuer}], backends: [{service: web, weight: 1, tls: {ca: other, serverName: backend.test}}]}
- {bindings: [{port: 80, host: none}], backends: [{service: web, weight: 1, tls: {serverName: backend.test}}]}`)
	for _, host := range []string{"any", "good"} {
		f.expect(f.ask("GET "+host+"/"), "200 OK")
	}
	for _, host := range []string{"name", "issuer", "none"} {
		f.expect(f.ask("GET "+host+"/"), "502", "BackendTLSPolicy")
	}

	f.configure(`{ports: [{number: 80, protocol: TCP}], hosts: [{port: 80, stream: {backends: [{service: web, weight: 1, tls: {ca: ca, serverName: backend.test}}]}}]}`)
	f.expect(f.ask("GET stream/"), "200 OK", "!X-Real-Ip")
}

func TestBackendSpeaksFirst(t *testing.T) {
	f := newFixture(t)
	backend, err := net.Listen("tcp", "127.0.0.1:0")
	f.must(err)
	defer backend.Close()
	go func() {
		if conn, err := backend.Accept(); err == nil {
			fmt.Fprint(conn, "SSH-2.0")
			conn.Close()
		}
	}()
	f.setEndpoints("ssh", backend.Addr().String())
	read := func(_ net.Conn, r *bufio.Reader) string { text, _ := io.ReadAll(r); return "[" + string(text) + "]" }
	f.configure(`{ports: [{number: 80, protocol: TCP}], routes: [{}]}`)
	f.expect(read(f.dial("")), "[]")
	const stream = `hosts: [{port: 80, stream: {backends: [{service: ssh, weight: 1}]}}]`
	f.configure(`{ports: [{number: 80, protocol: TCP, access: {allowed: [10.0.0.0/8]}}], ` + stream + `}`)
	f.expect(read(f.dial("")), "[]")
	f.configure(`{ports: [{number: 80, protocol: TCP}], ` + stream + `}`)
	f.expect(read(f.dial("")), "[SSH-2.0]")
}
