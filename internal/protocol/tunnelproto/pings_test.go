package tunnelproto

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// TestPings checks that a server ends a tunnel after a flood of pings, and neither for regular ones nor for data that looks like them.
func TestPings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		log := slog.New(slog.DiscardHandler)
		server, err := ServerSession(near, log, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		agent, err := AgentSession(far, log)
		if err != nil {
			t.Fatal(err)
		}
		defer agent.Close()
		data := bytes.Repeat([]byte{0, 2, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0}, 10_000)
		go func() {
			if stream, err := agent.AcceptStream(); err == nil {
				_, _ = stream.Write(data) // the reader notices
				stream.Close()
			}
		}()
		stream, err := server.OpenStream()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(stream); !bytes.Equal(got, data) {
			t.Fatalf("%d bytes, %v", len(got), err)
		}
		time.Sleep(10 * pingBurst * PingInterval)
		answered := 0
		for ; answered <= pingBurst; answered++ {
			if _, err := agent.Ping(); err != nil {
				break
			}
		}
		if synctest.Wait(); answered < pingBurst-1 || !server.IsClosed() {
			t.Errorf("%d pings were answered; closed: %t", answered, server.IsClosed())
		}
	})
}
