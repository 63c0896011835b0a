package tunnel

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/hashicorp/yamux"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/tunnelproto"
)

// serverID identifies a server by its public key, because it may have several addresses.
func serverID(conn net.Conn, address string) string {
	if c, ok := conn.(interface{ ConnectionState() tls.ConnectionState }); ok {
		if certs := c.ConnectionState().PeerCertificates; len(certs) > 0 {
			return string(certs[0].RawSubjectPublicKeyInfo)
		}
	}
	return address
}

// connect opens a tunnel to a server. If wanted returns an error for the connection, connect closes
// it and returns the error.
func (c *Config) connect(ctx context.Context, server string, wanted func(net.Conn) error) (*yamux.Session, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, connectTime, fmt.Errorf("no answer in %v", connectTime))
	defer cancel()
	conn, err := c.open(ctx, server, wanted)
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return nil, fmt.Errorf("open a tunnel to %s: %w", server, err)
	}
	session, err := tunnelproto.AgentSession(conn, c.Log)
	if err != nil {
		_ = conn.Close() // the session's error is more useful
		return nil, err
	}
	return session, nil
}

func (c *Config) open(ctx context.Context, server string, wanted func(net.Conn) error) (net.Conn, error) {
	raw, err := c.Dial(ctx, server, "http/1.1") // HTTP/2 does not support the Upgrade header
	if err != nil {
		return nil, err
	}
	if err := wanted(raw); err != nil {
		_ = raw.Close() // wanted's error is more useful
		return nil, err
	}
	// Unblock the reads and writes below when ctx is done.
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(tunnelproto.Past) }) // best effort
	conn, err := upgrade(ctx, raw, server)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = raw.Close() // the first error is more useful
		return nil, err
	}
	return conn, nil
}

func upgrade(ctx context.Context, conn net.Conn, server string) (net.Conn, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+server+tunnelproto.Path, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", tunnelproto.Protocol)
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	buffer := bufio.NewReader(conn)
	resp, err := http.ReadResponse(buffer, req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		defer resp.Body.Close()
		return nil, statusError(resp)
	}
	// The server's first frames may have been read together with the response.
	early, err := buffer.Peek(buffer.Buffered())
	if err != nil {
		return nil, err
	}
	return &bufferedConn{Conn: conn, buffered: bytes.Clone(early)}, nil
}

// errUnauthorized means that the server rejects the node's certificate. Package offline logs this.
var errUnauthorized = errors.New("the server answered 401 Unauthorized")

// statusError returns an error with the status and message of a response that does not upgrade the
// connection.
func statusError(resp *http.Response) error {
	answer := errUnauthorized
	if resp.StatusCode != http.StatusUnauthorized {
		answer = errors.New("the server answered " + resp.Status)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, 2048))
	if err != nil {
		return answer
	}
	var status metav1.Status
	if json.Unmarshal(text, &status) == nil && status.Message != "" {
		text = []byte(status.Message)
	}
	if text = bytes.TrimSpace(text); len(text) == 0 {
		return answer
	}
	return fmt.Errorf("%w: %q", answer, text)
}

// bufferedConn is a connection whose first bytes were already read into a buffer.
type bufferedConn struct {
	net.Conn
	buffered []byte
}

// Read implements net.Conn.
func (b *bufferedConn) Read(p []byte) (int, error) {
	if len(b.buffered) > 0 {
		n := copy(p, b.buffered)
		b.buffered = b.buffered[n:]
		return n, nil
	}
	return b.Conn.Read(p)
}

// NetConn returns the underlying connection, like tls.Conn's NetConn.
func (b *bufferedConn) NetConn() net.Conn { return tunnelproto.UnderlyingConn(b.Conn) }
