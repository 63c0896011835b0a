// Package tunnel implements the agent's end of the tunnels between nodes and servers. It keeps a
// connection to each server open, through which the server reaches the node's API and its pods.
// Package server/cluster/tunnel implements the other end, and internal/protocol/tunnelproto the protocol.
//
//	err := tunnel.Run(ctx, tunnel.Config{Servers: member.Servers, Dial: member.Dial, ...})   // until ctx is done
package tunnel

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/yamux"

	"skiff/internal/protocol/tunnelproto"
)

// Config configures a node's tunnels.
type Config struct {
	// Servers returns the servers' addresses, HOST:PORT. Several may belong to the same server.
	Servers func() []string
	// Changed receives a value when the result of Servers may have changed.
	Changed <-chan struct{}
	// Dial connects to a server over TLS, verifies the server, and presents the node's certificate.
	// protocols are for ALPN.
	Dial func(ctx context.Context, server string, protocols ...string) (net.Conn, error)
	// NodeAPI connects to the node's own API.
	NodeAPI func(ctx context.Context) (net.Conn, error)
	// Upgrade serves a stream to tunnelproto.Upgrader; nil means that the agent cannot be upgraded.
	Upgrade func(context.Context, net.Conn)
	// Allow reports whether servers may connect to an address. Only addresses of the node and its
	// pods are allowed.
	Allow func(netip.AddrPort) bool
	// Connect connects to an allowed address; nil means a net.Dialer.
	Connect func(ctx context.Context, network, address string) (net.Conn, error)
	// ServerDown reports whether no server answers; the outage is then logged elsewhere. nil means
	// never.
	ServerDown func() bool
	Log        *slog.Logger
}

const (
	// connectTime limits one attempt to open a tunnel.
	connectTime = 10 * time.Second
	// With these, a node reconnects within about a second after a server's restart, and a thousand
	// nodes do not overload a server that comes back after a longer outage.
	firstPause, longestPause = 100 * time.Millisecond, 2 * time.Second
	// backupPause is the longest pause while there is a tunnel to another server, because this
	// server's address may never be reachable from here.
	backupPause = 15 * time.Second
	// restartTime is how long a server that had a tunnel may take to come back, including a reboot.
	restartTime = 10 * time.Minute
	// stableAfter is how long a tunnel must last before the pause is reset to firstPause. It
	// prevents a busy loop if two boxes use the same node's certificate and keep replacing each
	// other's tunnel.
	stableAfter = 10 * time.Second
	// logInterval is the interval between warnings that no server can be reached.
	logInterval = time.Minute
)

// Run maintains a tunnel to each server until ctx is done, and returns ctx's error. Connections
// through a tunnel end with the tunnel.
func Run(ctx context.Context, cfg Config) error {
	if cfg.Connect == nil {
		cfg.Connect = (&net.Dialer{}).DialContext
	}
	k := &tunnels{cfg: cfg, connected: map[string]chan struct{}{}}
	var runners sync.WaitGroup
	defer runners.Wait()
	running := map[string]context.CancelFunc{}
	for {
		servers := cfg.Servers()
		for server, cancel := range running {
			if !slices.Contains(servers, server) {
				cancel()
				delete(running, server)
			}
		}
		for _, server := range servers {
			if running[server] == nil {
				ctx, cancel := context.WithCancel(ctx)
				running[server] = cancel
				runners.Go(func() { k.maintain(ctx, server) })
			}
		}
		select {
		case <-cfg.Changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tunnels tracks the tunnels of a node.
type tunnels struct {
	cfg Config

	mu sync.Mutex
	// connected holds, by serverID, the servers that have a tunnel or are about to get one. The
	// channel is closed when the tunnel ends.
	connected map[string]chan struct{}
	// open is the number of open tunnels.
	open int
	// down is when the last tunnel ended, zero while there is one. loggedAt is when the outage was
	// last logged, zero if it was not.
	down, loggedAt time.Time
}

// maintain maintains a tunnel to the server at an address until ctx is done.
func (t *tunnels) maintain(ctx context.Context, server string) {
	pause := firstPause
	var ended time.Time
	for {
		begin := time.Now()
		err := t.connectAndServe(ctx, server)
		if ctx.Err() != nil {
			return
		}
		longest := t.reportFailure(err)
		if errors.Is(err, errEnded) {
			ended = time.Now()
		}
		if time.Since(ended) < restartTime {
			longest = longestPause
		}
		if time.Since(begin) > stableAfter {
			pause = firstPause
		}
		// Wait for a random time between half of the pause and all of it, so that the nodes do not
		// all reconnect at once.
		timer := time.NewTimer(pause/2 + rand.N(pause/2))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return
		}
		pause = min(2*pause, longest)
	}
}

// errEnded means that a tunnel was open and has ended.
var errEnded = errors.New("the connection ended")

// connectAndServe opens a tunnel and serves it until it ends. If the server already has a tunnel
// through another address, connectAndServe waits until that one ends.
func (t *tunnels) connectAndServe(ctx context.Context, server string) error {
	var release func()
	session, err := t.cfg.connect(ctx, server, func(conn net.Conn) error {
		r, err := t.reserve(serverID(conn, server))
		release = r
		return err
	})
	if release != nil {
		defer release()
	}
	if other, ok := errors.AsType[*alreadyConnectedError](err); ok {
		select {
		case <-other.ended:
		case <-ctx.Done():
		}
		return errEnded
	}
	if err != nil {
		return err
	}
	t.opened(server)
	defer t.closed()
	t.cfg.serve(ctx, session)
	return errEnded
}

// alreadyConnectedError means that the server already has a tunnel through another address.
type alreadyConnectedError struct{ ended <-chan struct{} }

func (*alreadyConnectedError) Error() string {
	return "the server already has a tunnel through another address"
}

// reserve prevents other tunnels to the same server until release is called.
func (t *tunnels) reserve(id string) (release func(), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ended := t.connected[id]; ended != nil {
		return nil, &alreadyConnectedError{ended}
	}
	ended := make(chan struct{})
	t.connected[id] = ended
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.connected, id)
		close(ended)
	}, nil
}

func (t *tunnels) opened(server string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open++
	if !t.loggedAt.IsZero() {
		t.cfg.Log.Info("tunnel is open again", "server", server, "after", time.Since(t.down).Round(time.Second))
	}
	t.down, t.loggedAt = time.Time{}, time.Time{}
}

func (t *tunnels) closed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open--
}

// reportFailure logs once a minute that there is no tunnel at all. It ignores short outages, such
// as a server's restart. It returns the maximum pause between attempts.
func (t *tunnels) reportFailure(err error) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open > 0 {
		t.cfg.Log.Debug("tunnel", "err", err)
		return backupPause
	}
	now := time.Now()
	if t.down.IsZero() {
		t.down = now
	}
	told := errors.Is(err, errUnauthorized) || t.cfg.ServerDown != nil && t.cfg.ServerDown()
	if told || now.Sub(t.down) < longestPause || now.Sub(t.loggedAt) < logInterval {
		t.cfg.Log.Debug("tunnel", "err", err)
		return longestPause
	}
	t.loggedAt = now
	t.cfg.Log.Warn("no tunnel to the server, retrying; logs, exec and metrics of this node's pods may not work",
		"err", err, "since", t.down.UTC().Format(time.RFC3339))
	return longestPause
}

// serve handles the streams that the server opens, until the session ends or ctx is done.
func (c *Config) serve(ctx context.Context, session *yamux.Session) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = session.Close() }) // never fails
	defer stop()
	var streams sync.WaitGroup
	for {
		s, err := session.AcceptStream()
		if err != nil {
			break
		}
		streams.Go(func() { c.handle(ctx, tunnelproto.NewStream(s)) })
	}
	_ = session.Close() // never fails
	cancel()
	streams.Wait()
}
