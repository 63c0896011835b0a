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

// countAnonymous counts the request until releaseAnonymous.
func (c *call) countAnonymous() {
	if c.conn != nil {
		c.anonymous = &anonymousStream{c.conn}
		c.conn.limiter.Add(c.conn.from, c.anonymous)
	}
}

// releaseAnonymous waits until the client has made room for the response.
func (c *call) releaseAnonymous() {
	if s := c.anonymous; s != nil {
		if c.stream == nil && c.rec.code != 0 {
			_ = http.NewResponseController(c.rec.ResponseWriter).Flush() // the client is gone
		}
		s.conn.limiter.Remove(s.conn.from, s)
	}
}
