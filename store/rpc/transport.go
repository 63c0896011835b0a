package rpc

import (
	"context"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"
)

// Network connects the servers of one cluster. It authenticates both ends.
type Network interface {
	// Listener accepts connections from other servers. Its Addr is the address at which they reach
	// this server, host:port.
	net.Listener
	// Dial connects to the server at an address, host:port. The error wraps a net.OpError with the
	// operation "dial" only if nothing has accepted the connection.
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// The first byte of a connection states its purpose. The cluster's identity follows: its length (1)
// and its bytes.
const (
	forRaft = 'r'
	forRPC  = 'q'
)

const (
	// dialTimeout is short, because a box that is off does not respond at all, and other servers
	// are waiting to be tried.
	dialTimeout = 2 * time.Second
	// writeTimeout is how long the other server may take to read a frame.
	writeTimeout = 5 * time.Second
	// drainTimeout is how long Close waits for the requests in flight.
	drainTimeout = 500 * time.Millisecond
)

// Transport connects a server's store with those of the other servers. It is safe for concurrent
// use.
type Transport struct {
	network Network
	cluster string
	// handler answers the servers of this cluster, foreign those of others.
	handler, foreign Handler
	log              *slog.Logger
	raft             *streamLayer

	ctx  context.Context
	stop context.CancelFunc
	done sync.WaitGroup
	// draining ends before ctx. From then on, new requests are rejected.
	draining context.Context
	drain    context.CancelFunc

	mu     sync.Mutex
	closed bool
	// accepted counts the connections from other servers, except for those passed to raft.
	accepted sync.WaitGroup
	// clients are the connections for this server's requests, by address. All but the last one are suspect.
	clients map[string][]*client
}

// New returns a Transport that does not accept connections yet. The cluster's identity separates
// servers that trust each other's certificates, but belong to different clusters that were restored
// from the same backup. foreign gets the requests of those servers, and should return
// ErrClusterMismatch for most. A Transport that is not started needs no handlers.
func New(network Network, cluster string, handler, foreign Handler, log *slog.Logger) *Transport {
	t := &Transport{network: network, cluster: cluster, handler: handler, foreign: foreign, log: log, clients: map[string][]*client{}}
	t.ctx, t.stop = context.WithCancel(context.Background())
	t.draining, t.drain = context.WithCancel(t.ctx)
	t.raft = &streamLayer{transport: t, conns: make(chan net.Conn)}
	return t
}

// Start begins to accept connections.
func (t *Transport) Start() { t.done.Go(t.accept) }

// Abort closes all connections at once. Close must still be called.
func (t *Transport) Abort() { t.stop() }

// Close closes all connections, and returns when all of the Transport's goroutines have ended.
// Pending requests of other servers are answered first, or rejected in a way that allows a retry.
func (t *Transport) Close() error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.drain()
	timer := time.AfterFunc(drainTimeout, t.stop)
	t.accepted.Wait()
	timer.Stop()
	t.stop()
	err := t.network.Close()
	t.done.Wait()
	return err
}

func (t *Transport) accept() {
	for {
		conn, err := t.network.Accept()
		if err != nil {
			if t.ctx.Err() == nil {
				t.log.Error("cannot accept connections from other servers", "err", err)
			}
			return
		}
		t.mu.Lock()
		if t.closed {
			_ = conn.Close() // nothing was read from it
		} else {
			t.accepted.Go(func() { t.route(conn) })
		}
		t.mu.Unlock()
	}
}

// route reads the purpose of a connection and passes it on.
func (t *Transport) route(conn net.Conn) {
	err := conn.SetReadDeadline(time.Now().Add(dialTimeout))
	purpose, cluster := byte(0), ""
	if err == nil {
		purpose, cluster, err = readGreeting(conn)
	}
	if err == nil {
		err = conn.SetReadDeadline(time.Time{})
	}
	switch {
	case err != nil:
		t.log.Debug("a server's connection ended before its first request", "from", conn.RemoteAddr(), "err", err)
	case purpose == forRaft && cluster == t.cluster && t.raft.deliver(t.raft.track(conn)):
		return // raft owns it now
	case purpose == forRPC && cluster == t.cluster:
		t.serve(conn, t.handler)
	case purpose == forRPC:
		t.serve(conn, t.foreign)
	}
	_ = conn.Close() // both sides are done with it
}

func greeting(purpose byte, cluster string) []byte {
	return append([]byte{purpose, byte(len(cluster))}, cluster...)
}

func readGreeting(r io.Reader) (purpose byte, cluster string, err error) {
	head := make([]byte, 2)
	if _, err := io.ReadFull(r, head); err != nil {
		return 0, "", err
	}
	name := make([]byte, head[1])
	_, err = io.ReadFull(r, name)
	return head[0], string(name), err
}

// dial opens a connection for a purpose.
func (t *Transport) dial(ctx context.Context, address string, purpose byte) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := t.network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	if err = conn.SetWriteDeadline(time.Now().Add(dialTimeout)); err == nil {
		_, err = conn.Write(greeting(purpose, t.cluster))
	}
	if err == nil {
		err = conn.SetWriteDeadline(time.Time{})
	}
	if err != nil {
		_ = conn.Close() // err says more
		return nil, err
	}
	return conn, nil
}
