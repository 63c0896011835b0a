package api

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"
)

func TestSplitPings(t *testing.T) {
	request := "POST /exec/a HTTP/1.1\r\nHost: x\r\nUpgrade: SPDY/3.1\r\n\r\n"
	ping := string(pingStart) + "\x00\x00\x00\x07"
	data := "\x00\x00\x00\x01\x00\x00\x00\x0c" + ping // a data frame whose content looks like a ping
	settings := "\x80\x03\x00\x04\x00\x00\x00\x04\x00\x00\x00\x00"
	empty := "\x00\x00\x00\x01\x01\x00\x00\x00"
	input := request + ping + data + settings + ping + ping + empty + ping + data
	wantPassed, wantPings := request+data+settings+empty+data, ping+ping+ping+ping
	for range 200 {
		var c spdyConn
		var passed, pings []byte
		for rest := []byte(input); len(rest) > 0; {
			n := 1 + rand.IntN(len(rest))
			a, b := c.split(rest[:n])
			passed, pings, rest = append(passed, a...), append(pings, b...), rest[n:]
		}
		if string(passed) != wantPassed || string(pings) != wantPings {
			t.Fatalf("passed %q\npings %q", passed, pings)
		}
	}
}

// TestPingsWait checks that a client that sends pings and reads slowly gets all output, although
// the runtime closes the connection.
func TestPingsWait(t *testing.T) {
	const sent = 2 << 20
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ping := append(bytes.Clone(pingStart), 0, 0, 0, 1)
	served := make(chan error, 1)
	got := make([]byte, len(ping))
	go func() {
		conn, err := l.Accept()
		if err == nil {
			_, err = io.ReadFull(conn, make([]byte, len("GET\r\n\r\n")))
		}
		if err == nil { // the client is reading, so its ping is sent at once
			_, err = io.ReadFull(conn, got)
		}
		if err == nil {
			_, err = conn.Write(make([]byte, sent))
		}
		if err == nil {
			err = conn.Close()
		}
		served <- err
	}()
	conn, err := runtimeTransport.DialContext(context.Background(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("GET\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write(ping); err != nil {
		t.Fatal(err)
	}
	var read int64
	for closed := false; !closed; {
		select {
		case err := <-served:
			if err != nil || !bytes.Equal(got, ping) {
				t.Fatalf("the runtime got %q, %v", got, err)
			}
			closed = true
		case <-time.After(5 * time.Millisecond):
			n, err := io.CopyN(io.Discard, conn, 64<<10)
			if read += n; err != nil {
				t.Fatalf("after %d bytes: %v", read, err)
			}
		}
	}
	if read == sent {
		t.Fatal("all output was read before the runtime closed the connection")
	}
	for range 3 {
		if _, err := conn.Write(ping); err != nil {
			t.Fatalf("ping: %v", err)
		}
		n, err := io.CopyN(io.Discard, conn, 1)
		if read += n; err != nil {
			t.Fatalf("after %d bytes: %v", read, err)
		}
	}
	rest, err := io.Copy(io.Discard, conn)
	if read += rest; err != nil {
		t.Errorf("after %d bytes: %v", read, err)
	}
	if read != sent {
		t.Errorf("read %d bytes of %d", read, sent)
	}
}

// TestPingsAreBounded checks the limit for pings from a client that never reads.
func TestPingsAreBounded(t *testing.T) {
	c := spdyConn{requestEnd: 4}
	flood := bytes.Repeat(append(bytes.Clone(pingStart), 0, 0, 0, 1), 1000)
	for range 100 {
		if n, err := c.Write(flood); n != len(flood) || err != nil {
			t.Fatal(n, err)
		}
	}
	if len(c.pings) != maxPings*spdyPing {
		t.Errorf("%d bytes of pings are held back", len(c.pings))
	}
}

// TestInputAfterEnd checks that a client gets all output of a command that ends while the client still
// sends input.
func TestInputAfterEnd(t *testing.T) {
	const sent = 100 << 10 // fits into the socket's buffer
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := runtimeTransport.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	runtime, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := runtime.Write(make([]byte, sent)); err != nil {
		t.Fatal(err)
	}
	if err := runtime.Close(); err != nil {
		t.Fatal(err)
	}
	input := append([]byte("GET\r\n\r\n"), 0, 0, 0, 1, 0, 0, 0, 0)
	for range 10 { // the first one causes a reset
		if _, err := conn.Write(input); err != nil {
			t.Fatalf("input after the end of the command: %v", err)
		}
	}
	if n, err := io.Copy(io.Discard, conn); n != sent {
		t.Errorf("got %d bytes of output, want %d: %v", n, sent, err)
	}
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write(input); err == nil {
		t.Error("wrote to a closed connection")
	}
}

// TestLinger checks that the runtime sees the end of a closed connection, and can still reply.
func TestLinger(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := runtimeTransport.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	runtime, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer runtime.Close()
	conn.Close()
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("a read after Close has succeeded")
	}
	if _, err := conn.Write([]byte("GET")); err == nil {
		t.Error("a write after Close has succeeded")
	}
	if _, err := io.ReadAll(runtime); err != nil {
		t.Fatal(err)
	}
	for range 3 { // the first write to a closed socket succeeds in any case
		if _, err := runtime.Write([]byte("reply")); err != nil {
			t.Fatal(err)
		}
	}
}
