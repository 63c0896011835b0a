package api_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/server/api"
)

// serving is a server that listens on a port.
type serving struct {
	*fixture
	addr   string
	stop   func()
	served chan error
}

func serve(t *testing.T, conf *tls.Config) *serving {
	t.Helper()
	return serveWith(t, conf, withTaker)
}

func serveWith(t testing.TB, conf *tls.Config, change func(*api.Config)) *serving {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &serving{fixture: newFixture(t, change), addr: l.Addr().String(), served: make(chan error, 1)}
	ctx, cancel := context.WithCancel(t.Context())
	s.stop = cancel
	go func() { s.served <- s.server.Serve(ctx, l, conf) }()
	return s
}

// end stops the server and waits until it has ended.
func (s *serving) end(t testing.TB) {
	t.Helper()
	s.stop()
	select {
	case err := <-s.served:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("the server has not stopped after 20 s")
	}
}

// certificate returns TLS configurations for a server and for a client that trusts it.
func certificate(t testing.TB) (*tls.Config, *tls.Config) {
	t.Helper()
	donor := httptest.NewUnstartedServer(nil)
	donor.StartTLS()
	defer donor.Close()
	client := donor.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	client.ServerName = "example.com"
	return &tls.Config{Certificates: donor.TLS.Certificates, NextProtos: []string{"h2", "http/1.1"}}, client
}

func TestServeEndsWatches(t *testing.T) {
	server, _ := certificate(t)
	for name, conf := range map[string]*tls.Config{"http": nil, "https": server} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, conf)
			c := kubernetes.NewForConfigOrDie(&rest.Config{Host: name + "://" + s.addr, Insecure: conf != nil})
			w, err := c.CoreV1().Pods("").Watch(t.Context(), metav1.ListOptions{})
			if err != nil {
				t.Fatal(err)
			}
			s.stop()
			for e := range w.ResultChan() {
				if e.Type != watch.Error {
					t.Errorf("got %v", e)
				}
			}
			s.end(t)
			if code, body := do(t, s.fixture, http.MethodGet, "/readyz", ""); code != 500 || !strings.Contains(body, "shutting down") {
				t.Errorf("/readyz after shutdown: %d %s", code, body)
			}
			if conn, err := net.Dial("tcp", s.addr); err == nil {
				_ = conn.Close()
				t.Error("the server still accepts connections")
			}
		})
	}
}

func TestWatchesCanContinueAfterShutdown(t *testing.T) {
	f, ctx := newFixture(t, nil), testContext(t)
	c := kubernetes.NewForConfigOrDie(f.remote).CoreV1()
	first, err := c.ConfigMaps("default").Create(ctx, configMap("a"), metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	w, err := c.Pods("").Watch(ctx, metav1.ListOptions{ResourceVersion: first.ResourceVersion, AllowWatchBookmarks: true})
	if err != nil {
		t.Fatal(err)
	}
	last, err := c.ConfigMaps("default").Create(ctx, configMap("b"), metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	f.server.Shutdown()
	if e := <-w.ResultChan(); e.Type != watch.Bookmark || e.Object.(metav1.Object).GetResourceVersion() != last.ResourceVersion {
		t.Errorf("got %v, want a bookmark for version %s", e, last.ResourceVersion)
	}
	if code, body := do(t, f, http.MethodGet, "/api/v1/pods?watch=true", ""); code != http.StatusTooManyRequests {
		t.Errorf("new watch: got %d %s, want 429", code, body)
	}
}

// TestGoaway checks that a client moves to a new connection while its watch continues.
func TestGoaway(t *testing.T) {
	server, _ := certificate(t)
	s := serveWith(t, server, func(c *api.Config) { c.GoawayChance = 1 })
	defer s.end(t)
	var dials atomic.Int32
	c := kubernetes.NewForConfigOrDie(&rest.Config{
		Host: "https://" + s.addr, Insecure: true, QPS: -1,
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials.Add(1)
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
	}).CoreV1().ConfigMaps("default")
	w, err := c.Watch(testContext(t), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	for _, name := range []string{"a", "b", "c"} {
		if _, err := c.Create(testContext(t), configMap(name), metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		if e := <-w.ResultChan(); e.Type != watch.Added {
			t.Fatalf("got %v", e)
		}
	}
	if dials.Load() < 2 {
		t.Error("the client has kept its connection")
	}
}

// TestServeTLS checks that HTTP/1.1 and HTTP/2 clients get responses while another client has not
// started its handshake.
func TestServeTLS(t *testing.T) {
	server, client := certificate(t)
	s := serve(t, server)
	silent, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for proto, next := range map[string][]string{"HTTP/2.0": {"h2"}, "HTTP/1.1": nil} {
		conf := client.Clone()
		conf.NextProtos = next
		transport := &http.Transport{TLSClientConfig: conf, ForceAttemptHTTP2: next != nil}
		for range 3 {
			resp, err := (&http.Client{Transport: transport}).Get("https://" + s.addr + "/livez")
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if resp.Proto != proto || resp.StatusCode != http.StatusOK || string(body) != "ok" {
				t.Errorf("%s: got %s %d %s", proto, resp.Proto, resp.StatusCode, body)
			}
		}
		transport.CloseIdleConnections()
	}
	s.end(t)
}

// TestServeTLSToPlainClient checks that clients that use HTTP instead of HTTPS get an error
// message.
func TestServeTLSToPlainClient(t *testing.T) {
	server, _ := certificate(t)
	s := serve(t, server)
	for sent, want := range map[string]string{
		"GET / HTTP/1.1\r\nHost: x\r\n\r\n": "HTTP/1.0 400 Bad Request",
		"SSH-2.0-OpenSSH_9.2\r\n":           "",
	} {
		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(conn, sent); err != nil {
			t.Fatal(err)
		}
		line, _ := bufio.NewReader(conn).ReadString('\n')
		if want == "" && strings.HasPrefix(line, "HTTP") || !strings.HasPrefix(line, want) {
			t.Errorf("response to %q: %q, want %q", sent, line, want)
		}
		_ = conn.Close()
	}
	s.end(t)
}

// TestServeEndsStubbornConnections checks that requests that don't end do not block the shutdown.
func TestServeEndsStubbornConnections(t *testing.T) {
	t.Parallel() // takes as long as the drain timeout
	server, client := certificate(t)
	s := serve(t, server)
	entered, leave := make(chan struct{}, 1), make(chan struct{})
	t.Cleanup(func() { close(leave) })
	if err := s.server.Install(slow(entered, leave)); err != nil {
		t.Fatal(err)
	}
	client.NextProtos = []string{"h2"}
	transport := &http.Transport{TLSClientConfig: client, ForceAttemptHTTP2: true}
	answered := make(chan error, 1)
	go func() {
		resp, err := (&http.Client{Transport: transport}).Post("https://"+s.addr+"/apis/test/v1/slows", "application/json", strings.NewReader("{}"))
		if err == nil {
			_ = resp.Body.Close()
		}
		answered <- err
	}()
	<-entered
	s.end(t)
	if err := <-answered; err == nil {
		t.Error("the request succeeded")
	}
}
