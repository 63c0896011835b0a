package dns

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/miekg/dns"
)

// A HIP record is the only one with a list of names, each of which can be a pointer of two bytes to a kilobyte of text. RFC
// 8005 forbids compressing them, so nothing is lost if such records pass as opaque data.
func init() { delete(dns.TypeToRR, dns.TypeHIP) }

// shortQueries is a dns.Reader that limits queries over TCP to the size of those over UDP, before it reads them.
type shortQueries struct{ dns.Reader }

// ReadTCP implements dns.Reader.
func (r shortQueries) ReadTCP(conn net.Conn, timeout time.Duration) ([]byte, error) {
	return r.Reader.ReadTCP(&shortQuery{Conn: conn}, timeout)
}

// shortQuery is a connection from which one query is read.
type shortQuery struct {
	net.Conn
	checked bool
}

// Read checks the length with which the query begins (RFC 1035, section 4.2.2).
func (c *shortQuery) Read(p []byte) (int, error) {
	if c.checked {
		return c.Conn.Read(p)
	}
	c.checked = true
	n, err := io.ReadFull(c.Conn, p[:2])
	if length := binary.BigEndian.Uint16(p); err == nil && length > udpSize {
		return 0, fmt.Errorf("a query of %d bytes is too long", length)
	}
	return n, err
}
