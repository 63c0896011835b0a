package tunnel

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/yamux"

	"skiff/internal/protocol/tunnelproto"
)

// TestRefusals checks that the error contains the server's response in one line.
func TestRefusals(t *testing.T) {
	status := `{"kind":"Status","apiVersion":"v1","status":"Failure","message":"Unauthorized","code":401}`
	for _, tt := range []struct{ answer, err string }{
		{"HTTP/1.1 401 Unauthorized\r\nConnection: close\r\n\r\n" + status, `the server answered 401 Unauthorized: "Unauthorized"`},
		{"HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\ntunnels are\nfor nodes\n", `the server answered 403 Forbidden: "tunnels are\nfor nodes"`},
		{"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n", "the server answered 503 Service Unavailable"},
		{"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n", "the server answered 200 OK"},
		{"SSH-2.0-OpenSSH_10\r\n", `malformed HTTP response "SSH-2.0-OpenSSH_10"`},
		{"", "unexpected EOF"},
	} {
		here, there := net.Pipe()
		go func() {
			defer there.Close()
			if _, err := http.ReadRequest(bufio.NewReader(there)); err != nil {
				t.Error(err)
			}
			_, _ = io.WriteString(there, tt.answer)
		}()
		c := &Config{Dial: func(context.Context, string, ...string) (net.Conn, error) { return here, nil }, Log: slog.New(slog.DiscardHandler)}
		_, err := c.connect(t.Context(), "192.0.2.1:6443", func(net.Conn) error { return nil })
		if err == nil || !strings.HasPrefix(err.Error(), "open a tunnel to 192.0.2.1:6443: ") || !strings.Contains(err.Error(), tt.err) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%q: got %v", tt.answer, err)
		}
		if errors.Is(err, errUnauthorized) != strings.Contains(tt.answer, " 401 ") {
			t.Errorf("%q: is errUnauthorized: %v", tt.answer, err)
		}
		if _, err := here.Read(make([]byte, 1)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("%q: the connection was left open: %v", tt.answer, err)
		}
	}
}

// TestMuteServer checks that a server that accepts the connection but does not respond is abandoned
// and tried again, and that it does not prevent a connection to another server.
func TestMuteServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var mu sync.Mutex
		tried := map[string]int{}
		begin := time.Now()
		err := Run(ctx, Config{
			Servers: func() []string { return []string{"one:6443", "two:6443"} },
			Dial: func(_ context.Context, server string, _ ...string) (net.Conn, error) {
				mu.Lock()
				defer mu.Unlock()
				if tried[server]++; tried["one:6443"] > 1 && tried["two:6443"] > 1 {
					cancel()
				}
				here, there := net.Pipe()
				go func() {
					_, _ = io.Copy(io.Discard, there)
					_ = there.Close()
				}()
				return here, nil
			},
			Log: slog.New(slog.DiscardHandler),
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("ended with %v", err)
		}
		if took := time.Since(begin); took > 2*connectTime {
			t.Errorf("took %v", took)
		}
	})
}

// ends returns the server's end of a tunnel whose other end is served by c.
func ends(t *testing.T, c Config) *yamux.Session {
	t.Helper()
	here, there := net.Pipe()
	server, err := tunnelproto.ServerSession(here, c.Log, nil)
	if err != nil {
		t.Fatal(err)
	}
	agent, err := tunnelproto.AgentSession(there, c.Log)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.serve(context.Background(), agent)
	}()
	t.Cleanup(func() {
		_ = server.Close()
		<-done
	})
	return server
}

// open opens a stream to an address.
func open(t *testing.T, session *yamux.Session, addr string) *tunnelproto.Stream {
	t.Helper()
	raw, err := session.OpenStream()
	if err != nil {
		t.Fatal(err)
	}
	s := tunnelproto.NewStream(raw)
	if err := tunnelproto.WriteRequest(s, netip.MustParseAddrPort(addr)); err != nil {
		t.Fatal(err)
	}
	if err := tunnelproto.ReadAnswer(s); err != nil {
		t.Fatal(err)
	}
	return s
}

// TestPodHalfCloses checks that a pod that has closed its side for writing still receives data.
func TestPodHalfCloses(t *testing.T) {
	pod, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer pod.Close()
	heard := make(chan string, 1)
	go func() {
		conn, err := pod.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "that is all")
		_ = conn.(*net.TCPConn).CloseWrite()
		text, _ := io.ReadAll(conn)
		heard <- string(text)
	}()
	session := ends(t, Config{
		Allow: func(netip.AddrPort) bool { return true }, Connect: (&net.Dialer{}).DialContext, Log: slog.New(slog.DiscardHandler),
	})
	s := open(t, session, pod.Addr().String())
	if text, err := io.ReadAll(s); err != nil || string(text) != "that is all" {
		t.Errorf("the pod sent %q, %v", text, err)
	}
	for range 20 {
		if _, err := io.WriteString(s, strings.Repeat("thanks ", 10000)); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if text := <-heard; len(text) != 20*70000 {
		t.Errorf("the pod received %d bytes", len(text))
	}
}

// TestPodStopsReading checks that a pod that closes its connection while more data is sent does not
// block the sender, and that the pod's output arrives.
func TestPodStopsReading(t *testing.T) {
	session := ends(t, Config{
		Allow: func(netip.AddrPort) bool { return true },
		Connect: func(context.Context, string, string) (net.Conn, error) {
			here, there := net.Pipe()
			go func() {
				_, _ = io.WriteString(there, "enough")
				_ = there.Close()
			}()
			return here, nil
		},
		Log: slog.New(slog.DiscardHandler),
	})
	s := open(t, session, "10.42.0.5:80")
	sent := make(chan error, 1)
	go func() {
		_, err := s.Write(make([]byte, 4<<20)) // more than a window
		sent <- err
	}()
	if text, err := io.ReadAll(s); err != nil || string(text) != "enough" {
		t.Errorf("the pod sent %q, %v", text, err)
	}
	if err := <-sent; err != nil {
		t.Errorf("sending failed %v", err)
	}
	_ = s.Close()
}

// TestBadRequest checks that a stream with an invalid request is closed.
func TestBadRequest(t *testing.T) {
	session := ends(t, Config{Log: slog.New(slog.DiscardHandler)})
	raw, err := session.OpenStream()
	if err != nil {
		t.Fatal(err)
	}
	s := tunnelproto.NewStream(raw)
	if _, err := io.WriteString(s, "GET / HTTP/1.1\r\n\r\n"+strings.Repeat("x", 300)); err != nil {
		t.Fatal(err)
	}
	if err := tunnelproto.ReadAnswer(s); err == nil || !errors.Is(err, io.EOF) {
		t.Errorf("got %v", err)
	}
}
