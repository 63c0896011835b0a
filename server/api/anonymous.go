package api

import "net/http"

// anonymousStream is an HTTP/2 request without credentials. It needs about as much memory as a connection, and a
// client can hold hundreds on each one by not reading the responses. So it counts as a connection of its client.
type anonymousStream struct{ conn *connection }

// Close implements io.Closer for the limiter.
func (s *anonymousStream) Close() error {
	s.conn.limiter.Remove(s.conn.from, s)
	return s.conn.Close()
}

// countAnonymous counts the request until releaseAnonymous. Large headers count as further connections: with HPACK, a
// client can repeat them for a few bytes.
func (c *call) countAnonymous() {
	if c.conn == nil {
		return
	}
	c.anonymous = make([]anonymousStream, 1+2*headerSize(c.r)/connSize)
	for i := range c.anonymous {
		c.anonymous[i].conn = c.conn
		c.conn.limiter.Add(c.conn.from, &c.anonymous[i])
	}
}

// headerSize returns the size of a request's header as RFC 9113, section 6.5.2 counts it, in bytes.
func headerSize(r *http.Request) int {
	size := len(r.RequestURI) + len(r.Host)
	for name, values := range r.Header {
		for _, value := range values {
			size += len(name) + len(value) + 32
		}
	}
	return size
}

// releaseAnonymous waits until the client has made room for the response.
func (c *call) releaseAnonymous() {
	if c.anonymous != nil && c.stream == nil && c.rec.code != 0 {
		_ = http.NewResponseController(c.rec.ResponseWriter).Flush() // the client is gone
	}
	for i := range c.anonymous {
		c.conn.limiter.Remove(c.conn.from, &c.anonymous[i])
	}
}
