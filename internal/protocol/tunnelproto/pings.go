package tunnelproto

import (
	"encoding/binary"
	"errors"
	"net"
	"time"

	"golang.org/x/time/rate"
)

// pingBurst is how many pings a node may send at once, and further ones once a second.
const pingBurst = 16

var errTooManyPings = errors.New("the node sends too many pings")

// pingLimit is a connection that fails if its peer pings too often, because yamux starts a goroutine for each ping. The
// format of frames is in yamux's spec.md.
type pingLimit struct {
	net.Conn
	pings *rate.Limiter
	// header has the first have bytes of the current frame, and skip is the length of the data that is left of it.
	header [12]byte
	have   int
	skip   int64
}

func limitPings(conn net.Conn) *pingLimit {
	return &pingLimit{Conn: conn, pings: rate.NewLimiter(rate.Every(time.Second), pingBurst)}
}

// Read implements net.Conn.
func (c *pingLimit) Read(p []byte) (int, error) {
	const typeData, typePing, flagSYN = 0, 2, 1
	n, err := c.Conn.Read(p)
	for rest := p[:n]; len(rest) > 0; {
		skipped := min(c.skip, int64(len(rest)))
		copied := copy(c.header[c.have:], rest[skipped:])
		rest, c.skip, c.have = rest[int(skipped)+copied:], c.skip-skipped, (c.have+copied)%len(c.header)
		switch kind := c.header[1]; {
		case copied == 0 || c.have > 0:
		case kind == typeData:
			c.skip = int64(binary.BigEndian.Uint32(c.header[8:]))
		case kind == typePing && c.header[3]&flagSYN != 0 && !c.pings.Allow():
			return 0, errTooManyPings
		}
	}
	return n, err
}

// NetConn returns the underlying connection.
func (c *pingLimit) NetConn() net.Conn { return c.Conn }
