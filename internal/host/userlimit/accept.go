package userlimit

import (
	"errors"
	"log/slog"
	"net"
	"syscall"
	"time"

	"golang.org/x/time/rate"
)

// minDelay and maxDelay are the delays between attempts to accept a connection.
const minDelay, maxDelay = 5 * time.Millisecond, time.Second

// refused limits log messages to one per minute, because clients can cause any number of errors.
var refused = rate.Sometimes{Interval: time.Minute}

// Accept returns the next connection of a listener. Unlike Accept of the listener, it does not fail
// when the kernel is out of something, such as open files, memory or epoll watches: servers would
// stop, and with them the process. It waits until there is some again.
func Accept(l net.Listener) (net.Conn, error) {
	for delay := minDelay; ; delay = min(2*delay, maxDelay) {
		conn, err := l.Accept()
		if _, ok := errors.AsType[syscall.Errno](err); !ok || errors.Is(err, net.ErrClosed) {
			return conn, err
		}
		refused.Do(func() { slog.Warn("cannot accept connections, retrying", "address", l.Addr(), "err", err) })
		if err := Ensure(); err != nil {
			slog.Debug("cannot remove a limit", "err", err)
		}
		time.Sleep(delay)
	}
}

// Listen returns a listener whose Accept is the function Accept, for servers that call it themselves.
func Listen(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) { return Accept(l.Listener) }
