package connlimit

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

// TestHTTP1 checks that a head is charged by the parts that it can be split into, and a body not at all.
func TestHTTP1(t *testing.T) {
	const parts = 1000
	many := func(text string) string { return strings.Repeat(text, parts) }
	for name, tt := range map[string]struct {
		text  string
		heavy bool
	}{
		"headers":                   {"GET / HTTP/1.1\r\n" + many("a:\r\n"), true},
		"after empty lines":         {"\r\n\r\nGET / HTTP/1.1\r\n" + many("a:\n"), true},
		"after a line with returns": {"GET / HTTP/1.1\r\n\r\r\n" + many("a:\n"), true},
		"trailers":                  {"POST / HTTP/1.1\r\nTrailer: " + many("a,"), true},
		"cookies":                   {"GET / HTTP/1.1\r\nCookie: " + many("a;"), true},
		"a path":                    {"GET " + many("/"), true},
		"a query":                   {"GET /?" + many("a&"), true},
		"a token":                   {"GET / HTTP/1.1\r\nAuthorization: Bearer " + many("a-._"), false},
		"a body":                    {"POST / HTTP/1.1\r\nHost: a\r\n\r\n" + many("{},\n"), false},
	} {
		for _, step := range []int{1, len(tt.text)} {
			c := &httpConn{inHead: true}
			for i := 0; i < len(tt.text); i += step {
				c.received([]byte(tt.text[i : i+step]))
			}
			if heavy := c.charged >= parts*FieldSize; heavy != tt.heavy || !heavy && c.charged > usualHead {
				t.Errorf("%s in steps of %d: %d bytes", name, step, c.charged)
			}
		}
	}
	if size := HeadSize("/", http.Header{"Trailer": {many("a,")}}); size < parts*FieldSize/2 {
		t.Errorf("parsed trailers: %d bytes", size)
	}
}

// TestCloseEndsRequests uses a request with an unread body, so that net/http does not watch the connection.
func TestCloseEndsRequests(t *testing.T) {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	server := ConfigureServer(&http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		FromContext(r.Context()).Charge(100 * ConnSize)
		<-r.Context().Done()
		close(ended)
	})})
	go server.Serve(ListenHTTP(Listen(socket, 10), nil))
	defer server.Close()
	conn, err := net.Dial("tcp", socket.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx")
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatal("the request has outlived its connection")
	}
}
