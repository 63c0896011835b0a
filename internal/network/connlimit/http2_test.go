package connlimit

import (
	"bytes"
	"testing"

	"golang.org/x/net/http2"
)

// TestHTTP2 passes frames byte by byte, and checks the estimate after each step.
func TestHTTP2(t *testing.T) {
	const maxHead = 10_000
	var wire bytes.Buffer
	f := http2.NewFramer(&wire, nil)
	headers := func(id uint32, length int, endHeaders, endStream bool) error {
		return f.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: make([]byte, length), EndHeaders: endHeaders, EndStream: endStream})
	}
	c := newHTTP2Conn(maxHead)
	blocked := func(p []byte) { c.writing = true; c.received(p) }
	for _, step := range []struct {
		name  string
		pass  func([]byte)
		write func() error
		want  int
	}{
		{"the server's first window", c.sent, func() error { return f.WriteWindowUpdate(0, 1<<20) }, 0},
		{"an unfinished head", c.received, func() error { return headers(1, 100, false, false) }, streamSize + 100*blockGrowth},
		{"a long one", c.received, func() error { return f.WriteContinuation(1, false, make([]byte, 5000)) }, streamSize + 3*maxHead},
		{"its end without the last byte", c.received, func() error { defer func() { wire.Truncate(9) }(); return f.WriteContinuation(1, true, []byte{0}) }, streamSize + 3*maxHead},
		{"that byte", c.received, func() error { return wire.WriteByte(0) }, streamSize},
		{"a body", c.received, func() error { return f.WriteData(1, false, make([]byte, 3000)) }, streamSize + 3000},
		{"room for the stream", c.sent, func() error { return f.WriteWindowUpdate(1, 3000) }, streamSize + 3000},
		{"room for the connection", c.sent, func() error { return f.WriteWindowUpdate(0, 3000) }, streamSize},
		{"a second request", c.received, func() error { return headers(3, 10, true, true) }, 2 * streamSize},
		{"the head of a response", c.sent, func() error { return headers(1, 10, true, false) }, 2 * streamSize},
		{"its end", c.sent, func() error { return f.WriteData(1, true, nil) }, streamSize},
		{"an invalid request with a high ID", c.received, func() error { return headers(99, 10, true, true) }, 2 * streamSize},
		{"its reset", c.sent, func() error { return f.WriteRSTStream(99, http2.ErrCodeProtocol) }, streamSize},
		{"a request with a lower one", c.received, func() error { return headers(5, 10, true, true) }, 2 * streamSize},
		{"its response", c.sent, func() error { return headers(5, 10, true, true) }, streamSize},
		{"a reset", c.received, func() error { return f.WriteRSTStream(3, http2.ErrCodeCancel) }, 0},
		{"a ping", c.received, func() error { return f.WritePing(false, [8]byte{}) }, 0},
		{"a ping of a client that does not read", blocked, func() error { return f.WritePing(false, [8]byte{}) }, frameSize},
		{"its answer", c.sent, func() error { return f.WritePing(true, [8]byte{}) }, 0},
	} {
		if err := step.write(); err != nil {
			t.Fatal(err)
		}
		for wire.Len() > 0 {
			step.pass(wire.Next(1))
		}
		if got := c.size(); got != step.want {
			t.Errorf("%s: %d bytes, want %d", step.name, got, step.want)
		}
	}
}
