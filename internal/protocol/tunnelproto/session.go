package tunnelproto

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/yamux"
)

const (
	// PingInterval is how often an agent pings. Home routers drop connections that are idle for a
	// minute or more.
	PingInterval = 15 * time.Second
	// PingTimeout limits the wait for a response, and for a frame to be sent.
	PingTimeout = 10 * time.Second
	// IdleTimeout is how long a server waits for data from a tunnel before it closes it: two pings
	// and a response.
	IdleTimeout = 2*PingInterval + PingTimeout
)

const (
	// window is how many bytes of a stream may be in flight. A stalled reader uses that much
	// memory. With a round trip of 100 ms, one stream gets 5 MB/s.
	window = 512 << 10
	// backlog limits the streams that were opened but not yet accepted.
	backlog = 64
)

// ServerSession starts the server's end of a tunnel. When the session ends, it calls ended once and
// then closes conn. It does not ping, because a deadline is cheaper than a goroutine for each of a
// thousand tunnels.
func ServerSession(conn net.Conn, log *slog.Logger, ended func()) (*yamux.Session, error) {
	cfg := config(log)
	cfg.EnableKeepAlive = false
	// A node responds to a closed stream by closing it, too. Otherwise the stream is reset.
	cfg.StreamCloseTimeout = PingTimeout
	limitUnsent(conn)
	session, err := yamux.Client(&idleConn{Conn: limitPings(conn), silence: IdleTimeout, ended: ended}, cfg)
	if err != nil {
		return nil, fmt.Errorf("start a tunnel: %w", err)
	}
	return session, nil
}

// AgentSession starts the agent's end of a tunnel.
func AgentSession(conn net.Conn, log *slog.Logger) (*yamux.Session, error) {
	cfg := config(log)
	cfg.EnableKeepAlive = true
	cfg.KeepAliveInterval = PingInterval
	// The node's half of a stream ends when the pod has sent everything, and the server's half may
	// continue for any time.
	cfg.StreamCloseTimeout = 0
	limitUnsent(conn)
	session, err := yamux.Server(&idleConn{Conn: conn}, cfg)
	if err != nil {
		return nil, fmt.Errorf("start a tunnel: %w", err)
	}
	return session, nil
}

func config(log *slog.Logger) *yamux.Config {
	cfg := yamux.DefaultConfig()
	cfg.AcceptBacklog = backlog
	cfg.ConnectionWriteTimeout = PingTimeout
	cfg.MaxStreamWindowSize = window
	// Callers that open a stream limit the wait for the node's answer themselves. A slow answer
	// must not end all other streams.
	cfg.StreamOpenTimeout = 0
	cfg.LogOutput, cfg.Logger = nil, quiet{log}
	return cfg
}

// idleConn is a tunnel's connection.
type idleConn struct {
	net.Conn
	silence time.Duration
	ended   func()
	once    sync.Once
}

// Read implements net.Conn. It fails after too much silence.
func (i *idleConn) Read(p []byte) (int, error) {
	if i.silence > 0 {
		if err := i.SetReadDeadline(time.Now().Add(i.silence)); err != nil {
			return 0, err
		}
	}
	return i.Conn.Read(p)
}

// Close closes the connection below TLS, because TLS may wait for a peer that is gone.
func (i *idleConn) Close() error {
	i.once.Do(func() {
		if i.ended != nil {
			i.ended()
		}
	})
	return UnderlyingConn(i.Conn).Close()
}

// UnderlyingConn returns the connection below TLS.
func UnderlyingConn(conn net.Conn) net.Conn {
	if t, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return UnderlyingConn(t.NetConn())
	}
	return conn
}

// quiet logs yamux's messages at the debug level, because the owner of the session notices its end
// anyway.
type quiet struct{ log *slog.Logger }

// Print implements yamux.Logger.
func (q quiet) Print(v ...any) { q.debug(func() string { return fmt.Sprint(v...) }) }

// Printf implements yamux.Logger.
func (q quiet) Printf(format string, v ...any) {
	q.debug(func() string { return fmt.Sprintf(format, v...) })
}

// Println implements yamux.Logger.
func (q quiet) Println(v ...any) { q.debug(func() string { return fmt.Sprint(v...) }) }

func (q quiet) debug(text func() string) {
	if q.log.Enabled(context.Background(), slog.LevelDebug) {
		q.log.Debug("tunnel", "detail", text())
	}
}

// Past is a deadline that ends pending reads and writes.
var Past = time.Unix(1, 0)

// isTimeout reports whether a deadline passed.
func isTimeout(err error) bool {
	timeout, ok := errors.AsType[net.Error](err)
	return ok && timeout.Timeout()
}
