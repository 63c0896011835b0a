package rpc

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"skiff/internal/chans"
	"skiff/store"
)

// ErrNotSent means that the other server has not received the request, or will not process it.
var ErrNotSent = errors.New("the server cannot be reached")

// Call sends a request to the server at address and returns the response. The error is the
// Handler's error, ErrNotSent, or store.ErrUnknownOutcome if the server may have received the
// request.
func (t *Transport) Call(ctx context.Context, address string, kind byte, body []byte) ([]byte, error) {
	c, err := t.client(address)
	if err == nil {
		err = c.connect(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	answer, err := c.call(ctx, kind, body)
	if err != nil {
		return nil, err
	}
	return answer.body, responseError(answer)
}

// Disconnect closes the connections to address and fails the requests that are waiting on them,
// because that server no longer leads, or is partitioned.
func (t *Transport) Disconnect(address string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.clients[address] {
		c.close()
	}
	delete(t.clients, address)
}

// client returns the client for address. It creates a new one if there is none, or if it is closed or suspect.
func (t *Transport) client(address string) (*client, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, net.ErrClosed
	}
	open := slices.DeleteFunc(t.clients[address], (*client).isClosed)
	if len(open) == 0 || open[len(open)-1].suspect.Load() {
		c := &client{transport: t, address: address, dialled: make(chan struct{}), done: make(chan struct{}), waiting: map[uint64]chan frame{}}
		open = append(open, c)
		t.done.Go(c.run)
	}
	t.clients[address] = open
	return open[len(open)-1], nil
}

// client is a connection for requests to another server.
type client struct {
	transport *Transport
	address   string
	writer    *frameWriter
	// dialled is closed when writer or err is set, done when the client is closed.
	dialled, done chan struct{}
	once          sync.Once
	err           error
	// gotGoAway reports whether the other server has sent goAway. It will not process the requests
	// that it has not answered by then.
	gotGoAway atomic.Bool
	// received counts the responses. suspect is set if a request has timed out without any since it was sent. The
	// connection may be dead, as after this server's address has changed, and TCP would take a quarter of an hour to
	// notice. So it gets no new requests, and is closed when the others have ended.
	received atomic.Uint64
	suspect  atomic.Bool

	mu      sync.Mutex
	number  uint64
	calls   int
	waiting map[uint64]chan frame
}

// run connects, and delivers responses until the connection ends.
func (c *client) run() {
	defer c.close()
	conn, err := c.transport.dial(c.transport.ctx, c.address, forRPC)
	if err != nil {
		c.err = err
		close(c.dialled)
		return
	}
	c.writer = newFrameWriter(conn)
	close(c.dialled)
	c.transport.done.Go(func() {
		select {
		case <-c.done:
		case <-c.transport.ctx.Done():
		}
		_ = conn.Close() // done notifies the callers
	})
	c.read(conn)
}

func (c *client) read(conn net.Conn) {
	r := bufio.NewReader(conn)
	for {
		f, err := readFrame(r)
		if err != nil {
			return
		}
		if f.number == 0 && f.kind == goAway {
			c.gotGoAway.Store(true)
			return
		}
		c.received.Add(1)
		c.mu.Lock()
		answer := c.waiting[f.number]
		delete(c.waiting, f.number)
		c.mu.Unlock()
		if answer != nil {
			answer <- f
		}
	}
}

func (c *client) close() { c.once.Do(func() { close(c.done) }) }

func (c *client) isClosed() bool {
	return chans.IsClosed(c.done)
}

// connect waits for the connection.
func (c *client) connect(ctx context.Context) error {
	select {
	case <-c.dialled:
		return c.err
	case <-c.done:
		select {
		case <-c.dialled: // a failed attempt closes both
			return cmp.Or(c.err, net.ErrClosed)
		default:
			return net.ErrClosed
		}
	case <-ctx.Done():
		return ctx.Err()
	}
}

// call sends a request and waits for the response.
func (c *client) call(ctx context.Context, kind byte, body []byte) (frame, error) {
	answer := make(chan frame, 1)
	c.mu.Lock()
	c.number++
	c.calls++
	number, received := c.number, c.received.Load()
	c.waiting[number] = answer
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.waiting, number)
		if c.calls--; c.calls == 0 && c.suspect.Load() {
			c.close()
		}
	}()
	if c.isClosed() {
		return frame{}, ErrNotSent
	}
	if err := c.writer.write(frame{number, kind, body}); err != nil {
		c.close() // a partial frame makes the connection unusable
		return frame{}, c.unanswered(err)
	}
	select {
	case f := <-answer:
		return f, nil
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && c.received.Load() == received {
			c.suspect.Store(true)
		}
		return frame{}, fmt.Errorf("%w: %w", store.ErrUnknownOutcome, ctx.Err())
	case <-c.done:
	}
	select {
	case f := <-answer: // it arrived just before the end
		return f, nil
	default:
		return frame{}, c.unanswered(errors.New("the connection ended"))
	}
}

// unanswered returns the error of a request that gets no response.
func (c *client) unanswered(why error) error {
	if c.gotGoAway.Load() {
		return ErrNotSent
	}
	return fmt.Errorf("%w: request to %s: %w", store.ErrUnknownOutcome, c.address, why)
}
