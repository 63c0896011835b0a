package peertls_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"testing"

	"skiff/internal/pki"
	"skiff/server/cluster/peertls"
)

func newPKI(t *testing.T) *pki.PKI {
	t.Helper()
	return openPKI(t, t.TempDir())
}

func openPKI(t *testing.T, dir string) *pki.PKI {
	t.Helper()
	p, err := pki.Open(pki.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// another returns the PKI of another server in p's cluster.
func another(t *testing.T, p *pki.PKI) *pki.PKI {
	t.Helper()
	files, err := p.Shared()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := pki.InstallShared(dir, files); err != nil {
		t.Fatal(err)
	}
	return openPKI(t, dir)
}

// serve runs the HTTPS port of a server. It passes connections between servers to the network, and
// responds with "api" to all others.
func serve(t *testing.T, p *pki.PKI) (*peertls.Network, string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n := peertls.New(l.Addr().String)
	n.HandleProtocol(greeting, func(conn net.Conn) {
		_, _ = io.WriteString(conn, "hello")
		_ = conn.Close()
	})
	if err := n.SetIdentity(p, "one"); err != nil {
		t.Fatal(err)
	}
	api, err := p.Certificate(pki.APIServer(pki.ServerNames{}))
	if err != nil {
		t.Fatal(err)
	}
	conf := &tls.Config{GetCertificate: api.GetCertificate, GetConfigForClient: n.ConfigFor, NextProtos: []string{"h2"}, ClientAuth: tls.RequestClientCert}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			raw, err := l.Accept()
			if err != nil {
				return
			}
			conn := tls.Server(raw, conf)
			switch err := conn.Handshake(); {
			case err != nil:
				_ = raw.Close()
			case conn.ConnectionState().NegotiatedProtocol == peertls.Protocol, conn.ConnectionState().NegotiatedProtocol == greeting:
				n.Handle(conn)
			default:
				_, _ = io.WriteString(conn, "api")
				_ = conn.Close()
			}
		}
	}()
	t.Cleanup(func() {
		_ = n.Close()
		_ = l.Close()
		<-done
	})
	return n, l.Addr().String()
}

func TestNetwork(t *testing.T) {
	p := newPKI(t)
	one, address := serve(t, p)
	two := peertls.New(func() string { return "127.0.0.1:1" })
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := two.Dial(ended, address); err == nil {
		t.Error("connected without an identity")
	}
	dialed := make(chan net.Conn, 1)
	go func() { // Dial waits for the identity
		near, err := two.Dial(t.Context(), address)
		if err != nil {
			t.Error(err)
		}
		dialed <- near
	}()
	if err := two.SetIdentity(another(t, p), "two"); err != nil {
		t.Fatal(err)
	}
	near := <-dialed
	if near == nil {
		t.FailNow()
	}
	defer near.Close()
	far, err := one.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	if _, err := io.WriteString(near, "x"); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 1)
	if _, err := io.ReadFull(far, got); err != nil || got[0] != 'x' {
		t.Errorf("got %q, %v", got, err)
	}
	if who := far.(interface{ ConnectionState() tls.ConnectionState }).ConnectionState().PeerCertificates[0].Subject.CommonName; who != "two" {
		t.Errorf("the other server is %q", who)
	}
}

// TestOthers checks that only servers of the cluster are accepted.
func TestOthers(t *testing.T) {
	p := newPKI(t)
	one, address := serve(t, p)
	admin, err := p.Certificate(pki.Admin())
	if err != nil {
		t.Fatal(err)
	}
	node, err := p.Certificate(pki.KubeletServing("two", nil))
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := newPKI(t).Certificate(pki.Peer("two"))
	if err != nil {
		t.Fatal(err)
	}
	for name, get := range map[string]func(*tls.CertificateRequestInfo) (*tls.Certificate, error){
		"the administrator": admin.GetClientCertificate, "a node": node.GetClientCertificate, "a server of another cluster": foreign.GetClientCertificate,
		"nobody": func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &tls.Certificate{}, nil },
	} {
		conn, err := tls.Dial("tcp", address, &tls.Config{
			InsecureSkipVerify: true, NextProtos: []string{peertls.Protocol}, GetClientCertificate: get,
		})
		if err == nil {
			// With TLS 1.3, the client sees the rejection when it reads.
			_, err = conn.Read(make([]byte, 1))
			_ = conn.Close()
		}
		if err == nil || err == io.EOF {
			t.Errorf("%s was accepted: %v", name, err)
		}
	}
	// An API server's certificate is not valid for connections between servers.
	if _, err := one.Dial(t.Context(), apiOnly(t, p)); err == nil {
		t.Error("connected to a port without a peer certificate")
	}
}

// apiOnly runs a port that uses the API server's certificate for every protocol.
func apiOnly(t *testing.T, p *pki.PKI) string {
	t.Helper()
	c, err := p.Certificate(pki.APIServer(pki.ServerNames{}))
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetCertificate: c.GetCertificate, NextProtos: []string{peertls.Protocol}})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_ = conn.(*tls.Conn).Handshake()
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() {
		_ = l.Close()
		<-done
	})
	return l.Addr().String()
}

const greeting = "greeting/1"

// TestOtherProtocol checks that other protocols are only for servers as well.
func TestOtherProtocol(t *testing.T) {
	p := newPKI(t)
	one, address := serve(t, p)
	conn, err := one.DialProtocol(t.Context(), address, greeting)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got, _ := io.ReadAll(conn); string(got) != "hello" {
		t.Errorf("a server got %q", got)
	}
	admin, err := p.Certificate(pki.Admin())
	if err != nil {
		t.Fatal(err)
	}
	user, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", greeting}, GetClientCertificate: admin.GetClientCertificate})
	if err != nil {
		return
	}
	defer user.Close()
	if got, _ := io.ReadAll(user); len(got) > 0 {
		t.Errorf("an administrator got %q", got)
	}
}
