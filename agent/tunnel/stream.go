package tunnel

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"skiff/internal/protocol/tunnelproto"
)

const (
	// requestTime limits how long the server may take to send the request on a new stream.
	requestTime = 10 * time.Second
	// dialTime limits connecting to an address on the node. The server waits longer than that.
	dialTime = 5 * time.Second
)

// handle serves one stream until it is closed.
func (c *Config) handle(ctx context.Context, stream *tunnelproto.Stream) {
	defer stream.Close()
	_ = stream.SetDeadline(time.Now().Add(requestTime)) // never fails
	to, err := tunnelproto.ReadRequest(stream)
	if err != nil {
		c.Log.Debug("invalid request through the tunnel", "err", err)
		return
	}
	if to == tunnelproto.Upgrader && c.Upgrade != nil {
		if tunnelproto.WriteAnswer(stream, tunnelproto.Connected, "") == nil {
			c.Upgrade(ctx, stream) // which sets its own deadlines
		}
		return
	}
	conn, code, err := c.dial(ctx, to)
	text := ""
	if err != nil {
		text = err.Error()
	}
	if err := tunnelproto.WriteAnswer(stream, code, text); err != nil {
		c.Log.Debug("cannot answer a request through the tunnel", "err", err)
	}
	if conn == nil {
		return
	}
	_ = stream.SetDeadline(time.Time{}) // never fails
	join(stream, conn)
}

// dial connects to the address that the server has requested; the zero AddrPort means the node's
// API.
func (c *Config) dial(ctx context.Context, to netip.AddrPort) (net.Conn, tunnelproto.Code, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	var conn net.Conn
	var err error
	switch {
	case !to.IsValid():
		conn, err = c.NodeAPI(ctx)
	case !c.Allow(to):
		return nil, tunnelproto.NotAllowed, fmt.Errorf("%s is not an address of this node or its pods", to.Addr())
	default:
		conn, err = c.Connect(ctx, "tcp", to.String())
	}
	if err != nil {
		return nil, tunnelproto.Failed, err
	}
	return conn, tunnelproto.Connected, nil
}

// join copies data between a stream and a connection on the node. If the node closes its side for
// writing, join does the same for the stream. If the server closes the stream, join closes both
// ends.
func join(stream *tunnelproto.Stream, conn net.Conn) {
	var toServer sync.WaitGroup
	toServer.Go(func() {
		_, _ = io.Copy(onlyWriter{stream}, onlyReader{conn}) // an error means that one end was closed
		_ = stream.CloseWrite()                              // a broken session is noticed below
	})
	_, err := io.Copy(onlyWriter{conn}, onlyReader{stream})
	if err != nil {
		// The pod has stopped reading, but its output may still be in transit. The server closes
		// the stream once it has received that.
		_, _ = io.Copy(io.Discard, onlyReader{stream})
	}
	_ = stream.SetDeadline(tunnelproto.Past) // never fails
	_ = conn.Close()                         // nothing is left to read or write
	toServer.Wait()
}

// onlyReader and onlyWriter hide ReadFrom and WriteTo from io.Copy, which would bypass the wrapped
// connections.
type (
	onlyReader struct{ io.Reader }
	onlyWriter struct{ io.Writer }
)
