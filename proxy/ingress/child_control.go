package ingress

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"os"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/host/userlimit"
)

// obey follows the commands of one Skiff after the other. It returns if the first one leaves without a commit, because no other
// one may know of this process.
func (c *child) obey(ctx context.Context, control *net.UnixListener) error {
	for {
		conn, err := userlimit.Accept(control)
		if err != nil {
			return err
		}
		err = c.session(ctx, conn.(*net.UnixConn))
		if !c.outlives { // only this goroutine writes it
			return fmt.Errorf("the connection to Skiff has ended: %w", err)
		}
	}
}

// staged is what has arrived since the last commit.
type staged struct {
	secrets map[string]*corev1.Secret
	sockets map[uint16]*os.File
}

func (s *staged) reset() {
	for _, socket := range s.sockets {
		socket.Close()
	}
	s.secrets, s.sockets = map[string]*corev1.Secret{}, map[uint16]*os.File{}
}

// session follows the commands on a connection until that fails.
func (c *child) session(ctx context.Context, conn *net.UnixConn) error {
	defer c.out.attach(conn)()
	next := &staged{}
	next.reset()
	defer next.reset()
	err := c.greet()
	for err == nil {
		var o command
		var socket *os.File
		switch _, socket, err = receive(conn, &o, math.MaxInt32); {
		case err != nil:
		case socket != nil:
			next.sockets[o.Port].Close() // nil is fine
			next.sockets[o.Port] = socket
		case o.Secret != nil:
			next.secrets[o.Secret.Name] = &corev1.Secret{Name: o.Secret.Name, Data: o.Secret.Data}
		case o.Service != nil:
			c.endpoints.set(o.Service.Key, o.Service.Slices)
		default:
			err = c.answer(ctx, &o, next)
		}
	}
	return err
}

func (c *child) greet() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for number, p := range c.ports {
		if err := c.out.send(reply{Port: number}, p.socket); err != nil {
			return err
		}
	}
	return c.out.send(reply{Done: true}, nil)
}

func (c *child) answer(ctx context.Context, o *command, next *staged) error {
	switch {
	case o.Commit != nil:
		defer next.reset()
		if err := c.commit(ctx, o.Commit, next); err != nil {
			return err
		}
	case o.Stats:
		for source, s := range c.table.Load().stats {
			if err := c.out.send(reply{Stats: s.reply(source)}, nil); err != nil {
				return err
			}
		}
	}
	return c.out.send(reply{Done: true}, nil)
}

// commit replaces the configuration, and then opens and closes ports.
func (c *child) commit(ctx context.Context, o *commitCommand, next *staged) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	secrets, list := map[string]*corev1.Secret{}, []any{}
	for _, name := range o.Secrets {
		// A Skiff that has restarted sends all again. What has not changed need not be compiled.
		secret := c.secrets[name]
		if sent := next.secrets[name]; sent != nil && (secret == nil || !maps.EqualFunc(sent.Data, secret.Data, bytes.Equal)) {
			secret = sent
		}
		if secret == nil {
			return fmt.Errorf("the Secret %s has not arrived", name)
		}
		secrets[name], list = secret, append(list, secret)
	}
	c.out.setDebug(o.Debug)
	c.secrets, c.outlives = secrets, !o.Transient
	c.load(list)
	c.endpoints.retain(o.Services)

	for number, p := range c.ports {
		if !slices.Contains(o.Ports, number) || next.sockets[number] != nil {
			p.socket.Close()
			p.close()
			delete(c.ports, number)
		}
	}
	for number, socket := range next.sockets {
		l, err := c.serveSocket(ctx, socket, number)
		if err != nil {
			return err
		}
		delete(next.sockets, number)
		c.ports[number] = &port{socket, l}
	}
	return nil
}

func (c *child) serveSocket(ctx context.Context, socket *os.File, number uint16) (*listener, error) {
	if isUDP(socket) {
		conn, err := net.FilePacketConn(socket)
		if err != nil {
			return nil, err
		}
		return c.serveUDP(conn.(*net.UDPConn), number), nil
	}
	l, err := net.FileListener(socket)
	if err != nil {
		return nil, err
	}
	return c.serve(ctx, newCountedListener(l.(*net.TCPListener), &c.open), number), nil
}

// replier writes replies and the log to the connection of the current Skiff.
type replier struct {
	level slog.LevelVar
	// lines wait for a connection. A request never waits for the log.
	lines chan []byte

	mu   sync.Mutex
	conn *net.UnixConn
}

// maxLogLine is the size of the longest line in bytes. Longer ones are dropped.
const maxLogLine = maxReply - 64

func newReplier() *replier { return &replier{lines: make(chan []byte, 128)} }

func (r *replier) logger() *slog.Logger {
	return slog.New(slog.NewJSONHandler(r, &slog.HandlerOptions{Level: &r.level}))
}

func (r *replier) setDebug(debug bool) {
	if debug {
		r.level.Set(slog.LevelDebug)
	} else {
		r.level.Set(slog.LevelInfo)
	}
}

// Write queues a line of the log, unless too many are waiting.
func (r *replier) Write(line []byte) (int, error) {
	// A client chooses the paths in the log, and encoding the reply makes six bytes of each < in them.
	var escaped bytes.Buffer
	if json.HTMLEscape(&escaped, line); escaped.Len() <= maxLogLine {
		select {
		case r.lines <- escaped.Bytes():
		default:
		}
	}
	return len(line), nil
}

// attach uses a connection until detach is called.
func (r *replier) attach(conn *net.UnixConn) (detach func()) {
	r.conn = conn
	detached := make(chan struct{})
	var logging sync.WaitGroup
	logging.Go(func() {
		for {
			select {
			case line := <-r.lines:
				_ = r.send(reply{Log: line}, nil) // the session notices as well
			case <-detached:
				return
			}
		}
	})
	return func() {
		close(detached)
		conn.Close()
		logging.Wait()
	}
}

func (r *replier) send(message reply, socket *os.File) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return send(r.conn, message, socket)
}
