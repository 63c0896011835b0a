// Package websocket serves clients that cannot read a streamed HTTP response, such as web pages.
// Each write to the response becomes a message.
//
//	if websocket.Requested(r) {
//		websocket.Serve(w, r, websocket.Protocols{"": websocket.Binary}, func(ctx context.Context, out io.Writer) {
//			out.Write(data) // a message
//		})
//	}
package websocket

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"time"

	"golang.org/x/net/websocket"
	"k8s.io/streaming/pkg/httpstream/wsstream"
)

// Encoding is the encoding of messages.
type Encoding int

// Text messages are UTF-8. Base64 is for clients that support only text messages.
const (
	Text Encoding = iota
	Binary
	Base64
)

// Protocols are the supported subprotocols (RFC 6455, section 1.9). The key "" applies to clients
// that request none.
type Protocols map[string]Encoding

// Requested reports whether the request opens a WebSocket.
func Requested(r *http.Request) bool { return wsstream.IsWebSocketRequest(r) }

// Serve opens the WebSocket and calls send. Each write to out is a message. The context is canceled
// when the client disconnects. Serve rejects clients that request only unsupported subprotocols.
func Serve(w http.ResponseWriter, r *http.Request, protocols Protocols, send func(ctx context.Context, out io.Writer)) {
	websocket.Server{
		Handshake: protocols.choose,
		Handler: func(conn *websocket.Conn) {
			ctx, cancel := context.WithCancel(r.Context())
			gone := make(chan struct{})
			go func() {
				defer close(gone)
				defer cancel()
				_, _ = io.Copy(io.Discard, conn) // ignore messages, only detect the end
			}()
			send(ctx, messages{conn, protocols[chosen(conn.Config())]})
			_ = conn.Close()
			<-gone
		},
	}.ServeHTTP(w, r)
}

// choose selects the client's first supported subprotocol.
func (p Protocols) choose(c *websocket.Config, _ *http.Request) error {
	if len(c.Protocol) == 0 {
		return nil
	}
	for _, name := range c.Protocol {
		if _, ok := p[name]; ok {
			c.Protocol = []string{name}
			return nil
		}
	}
	return fmt.Errorf("unsupported subprotocols %q", c.Protocol)
}

func chosen(c *websocket.Config) string {
	if len(c.Protocol) == 0 {
		return ""
	}
	return c.Protocol[0]
}

type messages struct {
	conn     *websocket.Conn
	encoding Encoding
}

// SetWriteDeadline sets the deadline of writes.
func (m messages) SetWriteDeadline(t time.Time) error { return m.conn.SetWriteDeadline(t) }

func (m messages) Write(data []byte) (int, error) {
	var message any = data
	switch m.encoding {
	case Text:
		message = string(data)
	case Base64:
		message = base64.StdEncoding.EncodeToString(data)
	}
	if err := websocket.Message.Send(m.conn, message); err != nil {
		return 0, err
	}
	return len(data), nil
}
