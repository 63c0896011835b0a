package ingress

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

// TestResponseHeads checks that the head of a response counts for the client's connection, by what it can become.
func TestResponseHeads(t *testing.T) {
	f := newFixture(t, func(s *server) { s.connections.Limit = 10 })
	f.configure(`routes: [{}]`)
	f.setEndpoints("web", f.backend(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/cookie" {
			w.Header().Set("Set-Cookie", strings.Repeat("c", 8<<10))
			return
		}
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n")
		for i := range 5000 {
			fmt.Fprintf(conn, "h%d:\n", i)
		}
		_, _ = io.Copy(io.Discard, conn) // until the proxy gives up
	}))
	for range 20 {
		f.expect(f.ask("GET h/cookie"), "200 OK")
	}
	_, responses := f.dial("GET /endless HTTP/1.1\nHost: h\n\n")
	if got, err := io.ReadAll(responses); len(got) > 0 || err != nil {
		t.Errorf("the connection is not closed: %.100q, %v", got, err)
	}
}
