package websocket

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"golang.org/x/net/websocket"
)

// dial opens a WebSocket to a server that calls send.
func dial(t *testing.T, send func(context.Context, io.Writer), protocols ...string) (*websocket.Conn, error) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !Requested(r) {
			t.Error("Requested returned false for a WebSocket request")
		}
		Serve(w, r, Protocols{"": Binary, "text": Text, "base64": Base64}, send)
	}))
	t.Cleanup(server.Close)
	config, err := websocket.NewConfig("ws"+strings.TrimPrefix(server.URL, "http"), server.URL)
	if err != nil {
		t.Fatal(err)
	}
	config.Protocol = protocols
	return websocket.DialConfig(config)
}

func TestEachWriteIsAMessage(t *testing.T) {
	for name, tc := range map[string]struct {
		protocols []string
		want      []string
	}{
		"none asked for":          {nil, []string{"a\n", "ä"}},
		"the first that is known": {[]string{"unknown", "base64", "text"}, []string{"YQo=", "w6Q="}},
		"texts":                   {[]string{"text"}, []string{"a\n", "ä"}},
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := dial(t, func(_ context.Context, out io.Writer) {
				_, _ = io.WriteString(out, "a\n")
				_, _ = io.WriteString(out, "ä")
			}, tc.protocols...)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			for _, want := range tc.want {
				var got string
				if err := websocket.Message.Receive(conn, &got); err != nil || got != want {
					t.Errorf("got %q, %v, want %q", got, err, want)
				}
			}
			if err := websocket.Message.Receive(conn, new(string)); err != io.EOF {
				t.Errorf("after the last message: %v, want %v", err, io.EOF)
			}
		})
	}
}

func TestUnknownProtocolIsRefused(t *testing.T) {
	if _, err := dial(t, func(context.Context, io.Writer) { t.Error("the WebSocket was opened") }, "unknown"); err == nil {
		t.Error("the client was not rejected")
	}
}

func TestClientGoesAway(t *testing.T) {
	ended := make(chan struct{})
	conn, err := dial(t, func(ctx context.Context, _ io.Writer) {
		<-ctx.Done()
		close(ended)
	})
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	<-ended
}
