package api_test

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"skiff/server/api"
)

// TestAnonymousStreams checks that a client without credentials loses its connection if it holds many responses
// by leaving no room for them, and keeps it if it reads as many.
func TestAnonymousStreams(t *testing.T) {
	const room, requests = 20, 100
	server, client := certificate(t)
	small := func(c *api.Config) {
		c.MaxMemory = room * 32 << 10
		c.Dashboard = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "page") })
	}
	s := serveWith(t, server, small)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client.NextProtos = []string{"h2"}
	conn, err := tls.Dial("tcp", s.addr, client)
	check(err)
	defer conn.Close()
	reader, err := (&http2.Transport{}).NewClientConn(conn)
	check(err)
	for range requests {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+s.addr+"/ui/", nil)
		response, err := reader.RoundTrip(r)
		check(err)
		_, err = io.Copy(io.Discard, response.Body)
		check(errors.Join(err, response.Body.Close()))
	}

	// Few requests suffice if they repeat a header of 4,000 bytes: first a new cookie, and then its index.
	cookies := "\x60\x7f\xa1\x1e" + strings.Repeat("c", 4000) + strings.Repeat("\xbe", 20)
	for headers, count := range map[string]uint32{"": requests, cookies: room / 4} {
		// A server of its own, in which no earlier requests count.
		conn, err = tls.Dial("tcp", serveWith(t, server, small).addr, client)
		check(err)
		defer conn.Close()
		check(conn.SetDeadline(time.Now().Add(time.Minute)))
		_, err = io.WriteString(conn, http2.ClientPreface)
		frames := http2.NewFramer(conn, conn)
		check(errors.Join(err, frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize})))
		block := []byte("\x82\x87\x04\x04/ui/" + headers) // GET, https and the path (RFC 7541, appendix A)
		for i := range count {
			_ = frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*i + 1, BlockFragment: block, EndStream: true, EndHeaders: true}) // fails once it is closed
		}
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the connection stays open with %d requests", count)
		}
	}
}
