package tunnel_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/yamux"

	agent "skiff/agent/tunnel"
	"skiff/internal/protocol/tunnelproto"
)

// identified is a connection to a server that has presented a certificate.
type identified struct {
	net.Conn
	key string
}

func (i identified) ConnectionState() tls.ConnectionState {
	return tls.ConnectionState{PeerCertificates: []*x509.Certificate{{RawSubjectPublicKeyInfo: []byte(i.key)}}}
}

// site maps addresses to the servers that they lead to.
type site struct {
	t *testing.T

	mu       sync.Mutex
	leads    map[string]string
	sessions map[string]*yamux.Session
	// taken counts the tunnels opened to each server.
	taken map[string]int
}

func (s *site) dial(_ context.Context, address string, _ ...string) (net.Conn, error) {
	s.mu.Lock()
	server := s.leads[address]
	s.mu.Unlock()
	if server == "" {
		return nil, errors.New("no route to host")
	}
	here, there := net.Pipe()
	go s.answer(server, there)
	return identified{here, server}, nil
}

// answer accepts a tunnel, or closes the connection.
func (s *site) answer(server string, conn net.Conn) {
	if _, err := http.ReadRequest(bufio.NewReader(conn)); err != nil {
		return
	}
	_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
	session, err := tunnelproto.ServerSession(conn, slog.New(slog.DiscardHandler), nil)
	if err != nil {
		s.t.Error(err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sessions[server] = session
	s.taken[server]++
}

func (s *site) end(server string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.sessions[server].Close()
}

// TestEachServer checks that an agent has exactly one tunnel to each server, even if several
// addresses lead to it, and that it opens a new one when a tunnel ends or a server is added.
func TestEachServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{
			t: t, sessions: map[string]*yamux.Session{}, taken: map[string]int{},
			leads: map[string]string{"named:6443": "one", "192.0.2.1:6443": "one", "192.0.2.2:6443": "two", "192.0.2.3:6443": "three"},
		}
		expect := func(when string, one, two, three int) {
			t.Helper()
			synctest.Sleep(30 * time.Second)
			s.mu.Lock()
			defer s.mu.Unlock()
			if want := (map[string]int{"one": one, "two": two, "three": three}); s.taken["one"] != one || s.taken["two"] != two || s.taken["three"] != three {
				t.Errorf("%s: tunnels opened to %v, want %v", when, s.taken, want)
			}
		}
		servers := []string{"named:6443", "192.0.2.1:6443", "192.0.2.2:6443", "unreachable:6443"}
		changed := make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = agent.Run(ctx, agent.Config{
				Servers: func() []string { return servers }, Changed: changed, Dial: s.dial, Log: slog.New(slog.DiscardHandler),
			})
		}()
		expect("at first", 1, 1, 0)
		s.end("one")
		expect("after one ended", 2, 1, 0)
		servers = []string{"192.0.2.1:6443", "192.0.2.3:6443"}
		changed <- struct{}{}
		synctest.Wait()
		if !s.sessions["two"].IsClosed() {
			t.Error("the tunnel to a server that was removed still exists")
		}
		// The removed address may be the one that was used for the tunnel.
		s.end("one")
		synctest.Sleep(30 * time.Second)
		if s.sessions["one"].IsClosed() || s.sessions["three"].IsClosed() {
			t.Error("a server has no tunnel")
		}
		cancel()
		<-done
	})
}
