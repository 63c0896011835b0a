package linger

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// TestClose checks that a client can write after the server has closed the connection, and still
// read everything.
func TestClose(t *testing.T) {
	const sent = 2 << 20
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprintf("TLS=%v", secure), func(t *testing.T) {
			closed := make(chan error, 1)
			srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				conn, _, err := http.NewResponseController(w).Hijack()
				if err != nil {
					closed <- err
					return
				}
				waiting := make(chan error, 1)
				go func() {
					_, err := conn.Read(make([]byte, 1))
					waiting <- err
				}()
				_, err = conn.Write(make([]byte, sent))
				err = errors.Join(err, conn.Close())
				if <-waiting == nil {
					err = errors.Join(err, errors.New("a read went on after Close"))
				}
				closed <- err
			}))
			srv.Listener = Listen(srv.Listener)
			srv.Config.ConnState = ConnState
			if secure {
				srv.StartTLS()
			} else {
				srv.Start()
			}
			defer srv.Close()

			raw, err := net.Dial("tcp", srv.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			conn := raw
			if secure {
				conn = tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
			}
			defer conn.Close()
			if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: test\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			read, end := readUntil(t, conn, sent, closed)
			if end != nil {
				t.Fatalf("the server's end: %v", end)
			}
			for range 3 {
				if _, err := conn.Write([]byte("ping")); err != nil {
					t.Fatalf("ping after the server closed: %v", err)
				}
				time.Sleep(time.Millisecond) // a reset would have time to arrive; without one there is nothing to wait for
			}
			rest, err := io.Copy(io.Discard, conn)
			if err != nil || read+rest != sent {
				t.Errorf("read %d bytes of %d: %v", read+rest, sent, err)
			}
		})
	}
}

// readUntil reads only until the server has closed the connection. However late that is reported, it leaves the last
// part of what was sent, for which the kernel has room.
func readUntil(t *testing.T, conn net.Conn, sent int64, closed <-chan error) (read int64, end error) {
	t.Helper()
	const part = 16 << 10
	for {
		if read == sent-part {
			return read, <-closed
		}
		select {
		case end := <-closed:
			return read, end
		case <-time.After(10 * time.Millisecond):
		}
		n, err := io.CopyN(io.Discard, conn, min(4*part, sent-part-read))
		if read += n; err != nil {
			t.Fatalf("after %d bytes: %v", read, err)
		}
	}
}

// TestMost closes more connections than may linger.
func TestMost(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := Listen(inner)
	defer l.Close()
	for i := range MaxConns + 5 {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		ConnState(conn, http.StateHijacked)
		if err := conn.Close(); err != nil {
			t.Fatal(err)
		}
		if got, want := int(l.(*listener).lingering.Load()), min(i+1, MaxConns); got != want {
			t.Fatalf("%d linger after %d were closed, want %d", got, i+1, want)
		}
	}
}
