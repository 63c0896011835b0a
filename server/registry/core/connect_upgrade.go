package core

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"

	"k8s.io/apimachinery/pkg/util/proxy"

	"skiff/server/registry"
)

// maxUpgradeHeader is the maximum size in bytes of a response to an upgrade.
const maxUpgradeHeader = registry.MaxProxiedHead

// upgradable returns a URL and a transport for upgrades to target, which is a pod or node. Upstream's
// handlers read the response's header without a limit, so that a pod could use up the API server's
// memory with an endless one.
func upgradable(target *url.URL, transport http.RoundTripper) (*url.URL, http.RoundTripper) {
	// The limit is for the decrypted header, so this transport encrypts, and not the handler.
	decrypted := *target
	decrypted.Scheme = "http"
	return &decrypted, &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := proxy.DialURL(ctx, target, transport)
		if err != nil {
			return nil, err
		}
		return &headerLimitedConn{Conn: conn}, nil
	}}
}

// headerLimitedConn is a connection whose Read fails if a header exceeds maxUpgradeHeader.
type headerLimitedConn struct {
	net.Conn
	// read is the size of the header so far, and line that of its last line. ended is set after the
	// header.
	read, line int
	ended      bool
}

// Read implements net.Conn.
func (c *headerLimitedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for i := 0; i < n && !c.ended; i++ {
		switch p[i] {
		case '\n':
			c.ended, c.line = c.line == 0, 0
		case '\r':
		default:
			c.line++
		}
		if c.read++; c.read > maxUpgradeHeader {
			return 0, fmt.Errorf("the header of the response exceeds %d KiB", maxUpgradeHeader>>10)
		}
	}
	return n, err
}
