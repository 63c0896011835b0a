package api

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// runtimeTransport connects to the runtime's streaming server for SPDY clients.
//
// The runtime closes the connection when the command has ended. If a ping arrives after that, the
// connection is reset, and output that the client has not read yet is lost, such as the end of a
// file on a slow connection. So pings are held back while there is unread output.
//
// The proxy in between closes both connections as soon as it cannot copy in one direction. So input
// that a command no longer reads is discarded, and only the end of its output ends the stream.
var runtimeTransport = &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if tcp, ok := conn.(*net.TCPConn); ok {
		return &spdyConn{Conn: tcp, tcp: tcp}, err
	}
	return conn, err
}}

const (
	spdyHeader = 8
	spdyPing   = 12
	// maxPings is the maximum number of pings that are held back. Clients send one at a time.
	// Further pings are dropped.
	maxPings = 64
	// lingerTime is how long the runtime can still write to a connection that was closed.
	lingerTime = 5 * time.Second
)

// pingStart is the start of a SPDY/3.1 PING frame, which contains an ID of four bytes.
var pingStart = []byte{0x80, 3, 0, 6, 0, 0, 0, 4}

// spdyConn is a connection to the streaming server. It starts with an HTTP upgrade request.
type spdyConn struct {
	net.Conn // not embedded as *net.TCPConn, whose ReadFrom and WriteTo would bypass Read and Write
	tcp      *net.TCPConn

	// State of Write: requestEnd is the number of matched bytes of the blank line that ends the
	// request, header is an incomplete frame header, and payload is the number of remaining payload
	// bytes of a frame.
	requestEnd int
	header     []byte
	payload    int

	mu sync.Mutex
	// pings are held back until a reader is waiting and there is nothing to read.
	pings   []byte
	reading bool
}

// Write implements net.Conn. It only fails after Close; Read reports a broken connection.
func (s *spdyConn) Write(p []byte) (int, error) {
	passed, pings := s.split(p)
	if len(passed) > 0 {
		if _, err := s.tcp.Write(passed); errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, err
		}
	}
	if len(pings) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pings = append(s.pings, pings[:min(len(pings), maxPings*spdyPing-len(s.pings))]...)
		s.ping()
	}
	return len(p), nil
}

// Close implements net.Conn. It lets the runtime reply to the streams that the client has just opened. If
// that fails, its writes to them block forever, and with them the output and the exit of a container.
func (s *spdyConn) Close() error {
	time.AfterFunc(lingerTime, func() { s.tcp.Close() })
	_ = s.tcp.CloseWrite() // the runtime may have reset the connection
	return s.tcp.SetDeadline(time.Now())
}

// Read implements net.Conn.
func (s *spdyConn) Read(p []byte) (int, error) {
	s.setReading(true)
	defer s.setReading(false)
	return s.tcp.Read(p)
}

func (s *spdyConn) setReading(is bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reading = is; is {
		s.ping()
	}
}

// ping sends the pending pings if a reader is waiting and there is no unread output. The caller
// must hold the lock.
func (s *spdyConn) ping() {
	if len(s.pings) == 0 || !s.reading || !s.drained() {
		return
	}
	_, _ = s.tcp.Write(s.pings) // Read reports a broken connection
	s.pings = s.pings[:0]
}

// drained reports whether all received data was read and the connection is still open.
func (s *spdyConn) drained() bool {
	raw, err := s.tcp.SyscallConn()
	if err != nil {
		return false
	}
	empty := false
	err = raw.Control(func(fd uintptr) {
		_, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		empty = err == unix.EAGAIN
	})
	return err == nil && empty
}

// split separates pings from the other written data.
func (s *spdyConn) split(p []byte) (passed, pings []byte) {
	const end = "\r\n\r\n"
	for s.requestEnd < len(end) && len(p) > 0 {
		switch p[0] {
		case end[s.requestEnd]:
			s.requestEnd++
		case end[0]:
			s.requestEnd = 1
		default:
			s.requestEnd = 0
		}
		passed, p = append(passed, p[0]), p[1:]
	}
	for len(p) > 0 {
		if s.payload > 0 {
			n := min(s.payload, len(p))
			passed, p, s.payload = append(passed, p[:n]...), p[n:], s.payload-n
			continue
		}
		want := spdyHeader
		if bytes.Equal(s.header, pingStart) || len(s.header) > spdyHeader {
			want = spdyPing
		}
		n := min(want-len(s.header), len(p))
		s.header, p = append(s.header, p[:n]...), p[n:]
		switch {
		case len(s.header) == spdyPing:
			pings, s.header = append(pings, s.header...), s.header[:0]
		case len(s.header) == spdyHeader && !bytes.Equal(s.header, pingStart):
			s.payload = int(binary.BigEndian.Uint32(s.header[4:]) & 0xffffff)
			passed, s.header = append(passed, s.header...), s.header[:0]
		}
	}
	return passed, pings
}
