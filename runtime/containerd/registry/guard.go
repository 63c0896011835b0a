package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/core/remotes/docker"
)

// answerTimeout limits how long a registry may take for an answer other than a layer, for which
// containerd watches the progress.
const answerTimeout = 2 * time.Minute

// guard protects the node from the servers of one registry. Their redirects and the addresses of
// their token servers must not make the node call what only this box can reach, such as the metadata
// service of a cloud. containerd reads manifests and tokens into memory, so guard limits their size.
type guard struct {
	// servers are the addresses that the administrator or the image's name have chosen.
	servers map[string]bool
	// remote is true once one of them turned out to be on another machine.
	remote atomic.Bool
	// certified is true if the node has a client certificate for one of them.
	certified bool
}

// allow sets the servers that may have any address.
func (g *guard) allow(hosts []docker.RegistryHost, err error) ([]docker.RegistryHost, error) {
	g.servers = map[string]bool{}
	for _, h := range hosts {
		u := &url.URL{Scheme: h.Scheme, Host: h.Host}
		g.servers[address(u)] = true
		if proxy, err := http.ProxyFromEnvironment(&http.Request{URL: u}); err == nil && proxy != nil {
			g.servers[address(proxy)] = true
			g.remote.Store(true)
		}
	}
	return hosts, err
}

// address returns the host and port to which a client connects for a URL.
func address(u *url.URL) string {
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443", "socks5": "1080"}[u.Scheme]
	}
	return net.JoinHostPort(u.Hostname(), port)
}

// protect adds the guard to a client. containerd can call it several times for the same client.
func (g *guard) protect(c *http.Client) error {
	if t, ok := c.Transport.(*http.Transport); ok {
		g.certified = g.certified || t.TLSClientConfig != nil && len(t.TLSClientConfig.Certificates) > 0
		dial := t.DialContext
		t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			if err != nil {
				return nil, unreachableError{err}
			}
			if err := g.check(addr, conn.RemoteAddr()); err != nil {
				conn.Close()
				return nil, err
			}
			return conn, nil
		}
		c.Transport = &limiter{t}
	}
	return nil
}

// unreachableError is the error of a connection. containerd would repeat a connection that times out
// four times, so that a pod on a site without internet access would wait for minutes until an event
// says what is wrong. The kubelet tries again anyway.
type unreachableError struct{ error }

// Unwrap returns the cause.
func (e unreachableError) Unwrap() error { return e.error }

// Timeout reports whether the connection timed out. containerd may then try another port.
func (e unreachableError) Timeout() bool {
	var t net.Error
	return errors.As(e.error, &t) && t.Timeout()
}

// Is implements errors.Is. containerd does not repeat requests that exceed a deadline.
func (unreachableError) Is(target error) bool { return target == context.DeadlineExceeded }

// check returns an error if the registry has led the node to an address that only this box reaches.
func (g *guard) check(addr string, remote net.Addr) error {
	ap, err := netip.ParseAddrPort(remote.String())
	if err != nil {
		return fmt.Errorf("connect to %s: %w", addr, err)
	}
	ip := ap.Addr().Unmap()
	local := ip.IsLoopback() || ip.IsLinkLocalUnicast() || ip.IsUnspecified()
	if g.servers[addr] {
		if !local {
			g.remote.Store(true)
		}
		return nil
	}
	if local && g.remote.Load() {
		return fmt.Errorf("the registry refers to %s, which is an address of this box", addr)
	}
	return nil
}

// limiter limits the size and the duration of answers other than layers.
type limiter struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (l *limiter) RoundTrip(req *http.Request) (*http.Response, error) {
	first := req
	for first.Response != nil && first.Response.Request != nil {
		first = first.Response.Request // the request that was redirected
	}
	if strings.Contains(first.URL.Path, "/blobs/") {
		return l.next.RoundTrip(req)
	}
	ctx, cancel := context.WithTimeoutCause(req.Context(), answerTimeout, fmt.Errorf("%s did not answer completely within %v", req.URL.Host, answerTimeout))
	resp, err := l.next.RoundTrip(req.WithContext(ctx))
	if err != nil {
		cancel()
		return nil, err
	}
	resp.Request = req // redirects and retries compare requests
	resp.Body = &limitedBody{resp.Body, cancel, docker.MaxManifestSize, req.URL.Host}
	return resp, nil
}

type limitedBody struct {
	io.ReadCloser
	cancel context.CancelFunc
	left   int64
	host   string
}

// Read implements io.Reader.
func (b *limitedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.left -= int64(n); b.left < 0 {
		return 0, fmt.Errorf("%s sent more than %d bytes where a manifest or a token was expected", b.host, docker.MaxManifestSize)
	}
	return n, err
}

// Close implements io.Closer.
func (b *limitedBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}
