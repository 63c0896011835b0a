package tunnel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/yamux"

	"skiff/internal/protocol/tunnelproto"
)

// ErrNoTunnel is returned for nodes without a tunnel.
var ErrNoTunnel = errors.New("no tunnel")

// answerTime is how long a node may take to connect. The node's own timeout is shorter, so if this
// one expires, the tunnel itself does not respond.
const answerTime = 10 * time.Second

// Dial connects to a node through its tunnel. If addr is "", it connects to the node's own API,
// else to IP:PORT. Nodes only allow their own addresses and those of their pods. The error wraps
// ErrNoTunnel if the node has no tunnel, and *tunnelproto.Refusal if the node could not or would
// not connect.
//
// The connection supports deadlines. Close closes both directions; there is no CloseWrite, which
// neither TLS nor HTTP needs. If the other end closes its writing side, Read returns io.EOF; if the
// tunnel is lost, it returns another error.
func (s *Server) Dial(ctx context.Context, node, addr string) (net.Conn, error) {
	var to netip.AddrPort
	if addr != "" {
		var err error
		if to, err = netip.ParseAddrPort(addr); err != nil {
			return nil, fmt.Errorf("dial node %q: %w", node, err)
		}
	}
	if to == tunnelproto.Upgrader { // addresses come from objects that users write
		return nil, fmt.Errorf("dial node %q: %s is not allowed", node, to)
	}
	return s.dial(ctx, node, to)
}

// DialUpgrader is like Dial, for the part of an agent that upgrades it.
func (s *Server) DialUpgrader(ctx context.Context, node string) (net.Conn, error) {
	conn, err := s.dial(ctx, node, tunnelproto.Upgrader)
	if refusal, ok := errors.AsType[*tunnelproto.Refusal](err); ok && refusal.Code == tunnelproto.NotAllowed {
		return nil, errors.New("its version cannot upgrade itself: run `skiff install` of the new one on its box")
	}
	return conn, err
}

func (s *Server) dial(ctx context.Context, node string, to netip.AddrPort) (net.Conn, error) {
	s.mu.Lock()
	t := s.tunnels[node]
	s.mu.Unlock()
	if t == nil {
		return nil, fmt.Errorf("node %q is not connected: %w", node, ErrNoTunnel)
	}
	conn, err := t.dial(ctx, to)
	s.count(err)
	if err != nil {
		return nil, fmt.Errorf("dial %s through the tunnel of node %q: %w", target(to), node, err)
	}
	return conn, nil
}

func target(to netip.AddrPort) string {
	if !to.IsValid() {
		return "its API"
	}
	return to.String()
}

// dial opens a stream. Opening has no context and blocks while the connection is stuck, so it runs
// in a goroutine. That goroutine ends with the session at the latest.
func (t *tunnel) dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, answerTime, fmt.Errorf("no answer in %v", answerTime))
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	done := make(chan result)
	go func() {
		conn, err := t.open(ctx, to)
		select {
		case done <- result{conn, err}:
		case <-ctx.Done():
			if err == nil {
				_ = conn.Close() // the caller has given up
			}
		}
	}()
	select {
	case r := <-done:
		return r.conn, r.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (t *tunnel) open(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	raw, err := t.session.OpenStream()
	if err != nil {
		return nil, lost(err)
	}
	stream := tunnelproto.NewStream(raw)
	stop := context.AfterFunc(ctx, func() { _ = stream.SetDeadline(tunnelproto.Past) }) // never fails
	err = tunnelproto.WriteRequest(stream, to)
	if err == nil {
		err = tunnelproto.ReadAnswer(stream)
	}
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = stream.Close() // err says more
		return nil, err
	}
	return &conn{Conn: stream, remote: address{t.node, to}}, nil
}

// lost maps the errors of a closed session to ErrLost.
func lost(err error) error {
	if errors.Is(err, yamux.ErrSessionShutdown) || errors.Is(err, yamux.ErrConnectionWriteTimeout) {
		return fmt.Errorf("%w: %w", tunnelproto.ErrLost, err)
	}
	return err
}

// conn sets the remote address and hides CloseWrite, which the other end would treat as Close.
type conn struct {
	net.Conn
	remote address
}

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// address is an address in a node's network.
type address struct {
	node string
	to   netip.AddrPort
}

// Network implements net.Addr.
func (address) Network() string { return "tunnel" }

// String implements net.Addr.
func (a address) String() string {
	if !a.to.IsValid() {
		return a.node
	}
	return a.node + "/" + a.to.String()
}
