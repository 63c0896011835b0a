package tunnelproto

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/yamux"
)

// frame is the maximum number of bytes sent by one write, so that streams take turns on a slow
// line.
const frame = 16 << 10

// Stream is a yamux stream that behaves like other connections when it ends.
type Stream struct {
	*yamux.Stream
	writing sync.Mutex // keeps the frames of one write together
	closed  atomic.Bool
}

// NewStream returns s as a connection.
func NewStream(s *yamux.Stream) *Stream { return &Stream{Stream: s} }

// Read implements net.Conn. For streams of a broken session, yamux returns EOF, as if everything
// had been sent; Read returns ErrLost.
func (s *Stream) Read(p []byte) (int, error) {
	if s.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := s.Stream.Read(p)
	if err == nil {
		return n, nil
	}
	return n, s.translateError(err)
}

// Write implements net.Conn. It writes frame by frame.
func (s *Stream) Write(p []byte) (written int, err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	for {
		part := p[:min(len(p), frame)]
		n, err := s.Stream.Write(part)
		written += n
		if err != nil {
			return written, s.translateError(err)
		}
		if p = p[len(part):]; len(p) == 0 {
			return written, nil
		}
	}
}

// CloseWrite tells the other end that everything was sent. Reading remains possible.
func (s *Stream) CloseWrite() error { return s.Stream.Close() }

// Close closes both directions. Pending reads and writes return net.ErrClosed.
func (s *Stream) Close() error {
	s.closed.Store(true)
	err := s.CloseWrite()
	_ = s.SetDeadline(Past) // never fails
	return err
}

// translateError converts errors to those that callers of net.Conn expect.
func (s *Stream) translateError(err error) error {
	switch {
	case err == nil:
		return nil
	case s.closed.Load():
		return net.ErrClosed
	case s.Session().IsClosed(), errors.Is(err, yamux.ErrConnectionWriteTimeout):
		return ErrLost
	case isTimeout(err):
		return os.ErrDeadlineExceeded
	}
	return err
}
