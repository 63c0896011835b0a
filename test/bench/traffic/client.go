package traffic

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// patience is the timeout of a connection that should succeed, hurry that of one that may not work
// yet.
const (
	patience = 2 * time.Second
	hurry    = 20 * time.Millisecond
)

// Client runs operations on the client's thread. It is only valid in the function that it is passed
// to.
type Client struct{}

// Do runs f on the client's thread, so that a sequence of operations does not switch threads.
func (p *Path) Do(f func(Client) error) error {
	return p.client.do(func() error { return f(Client{}) })
}

// Connect opens a connection and aborts it. It returns the time from the first packet to its
// response.
func (Client) Connect(to netip.AddrPort) (time.Duration, error) {
	s, took, err := open(to, patience)
	if err != nil {
		return 0, err
	}
	return took, s.close()
}

// Ask returns the endpoint that is reached at an address. It returns an error if none responds
// immediately.
func (Client) Ask(to netip.AddrPort) (netip.Addr, error) {
	s, _, err := open(to, hurry)
	if err != nil {
		return netip.Addr{}, err
	}
	defer s.close()
	var addr [4]byte
	if _, err := s.call(unix.Write, []byte{tellAddress}); err != nil {
		return netip.Addr{}, os.NewSyscallError("write", err)
	}
	if n, err := s.call(unix.Read, addr[:]); err != nil || n != len(addr) {
		return netip.Addr{}, fmt.Errorf("read %d bytes of an endpoint's address: %w", n, err)
	}
	return addrOf(addr), nil
}

// Send sends a number of bytes, and returns the time until all of them had arrived.
func (Client) Send(to netip.AddrPort, bytes int) (time.Duration, error) {
	s, _, err := open(to, patience)
	if err != nil {
		return 0, err
	}
	defer s.close()
	buffer := make([]byte, chunk)
	buffer[0] = takeAll
	begin := time.Now()
	for sent := 0; sent < bytes; {
		n, err := s.call(unix.Write, buffer[:min(chunk, bytes-sent)])
		if err != nil {
			return 0, os.NewSyscallError("write", err)
		}
		sent += n
	}
	if err := unix.Shutdown(int(s), unix.SHUT_WR); err != nil {
		return 0, os.NewSyscallError("shutdown", err)
	}
	if _, err := s.call(unix.Read, buffer); err != nil { // until the endpoint closes the connection
		return 0, os.NewSyscallError("read", err)
	}
	return time.Since(begin), nil
}

// socket is a blocking socket, because the network namespace belongs to the thread.
type socket int

// open connects, and returns the time that this took.
func open(to netip.AddrPort, patience time.Duration) (socket, time.Duration, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, 0, os.NewSyscallError("socket", err)
	}
	s := socket(fd)
	timeout := unix.NsecToTimeval(patience.Nanoseconds())
	for _, option := range []func() error{
		// Close with a reset, so that no connection state has to time out.
		func() error {
			return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
		},
		func() error { return unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &timeout) },
		func() error { return unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout) },
	} {
		if err := option(); err != nil {
			_ = s.close()
			return 0, 0, os.NewSyscallError("setsockopt", err)
		}
	}
	address := &unix.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()}
	begin := time.Now()
	// With a timeout, the kernel does not restart connect after a signal. Another call waits for the same connection.
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = unix.Connect(fd, address)
	}
	if err != nil {
		_ = s.close()
		return 0, 0, fmt.Errorf("connect to %s: %w", to, err)
	}
	return s, time.Since(begin), nil
}

// call reads or writes, and repeats that after a signal, as open does.
func (s socket) call(f func(int, []byte) (int, error), b []byte) (int, error) {
	for {
		if n, err := f(int(s), b); !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}

func (s socket) close() error { return os.NewSyscallError("close", unix.Close(int(s))) }
