package join

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skiff/internal/network/tlsconfig"
)

const (
	// apiServerName is a name in the certificate of every API server. The address that a server is
	// reached at may not be in it, for example behind NAT or after the address changed.
	apiServerName = "kubernetes.default.svc"

	dialTimeout = 5 * time.Second
	// Idle connections are pinged: a server that lost power does not close its connections, and
	// another one should take over soon.
	pingAfter, pingTimeout = 5 * time.Second, 3 * time.Second
	idleTimeout            = 90 * time.Second
	// returnTime is the period over which nodes return, at random times, to a server that is back.
	returnTime = time.Minute
	// restartTime is how long a server's restart usually takes at most.
	restartTime = 10 * time.Second
)

// dialer opens a TCP connection.
type dialer func(ctx context.Context, network, address string) (net.Conn, error)

// serverTransport is an http.RoundTripper that sends a node's requests over one HTTP/2 connection,
// to the first server that answers. It presents the node's current certificate.
type serverTransport struct {
	// node is the node's name, which determines the order of servers with similar latencies.
	node  string
	dial  dialer
	roots atomic.Pointer[x509.CertPool]
	// certificate returns the node's client certificate, nil if there is none yet.
	certificate func() *tls.Certificate
	clock       *serverClock

	mu sync.Mutex
	// configured is the server that the user configured, HOST:PORT. servers are those that the
	// cluster lists.
	configured string
	servers    []string
	// dialTimes holds the shortest connection time of each server.
	dialTimes map[string]time.Duration
	// connectedTo is the current server. switchTimer switches to a better one.
	connectedTo string
	switchTimer *time.Timer
	halves      halves

	current atomic.Pointer[http.Transport]
}

func newServerTransport(node string, dial dialer, roots *x509.CertPool, certificate func() *tls.Certificate, clock *serverClock, named string, servers ...string) *serverTransport {
	l := &serverTransport{
		node: node, dial: dial, certificate: certificate, clock: clock,
		configured: named, servers: servers, dialTimes: map[string]time.Duration{},
	}
	l.roots.Store(roots)
	l.reconnect()
	return l
}

// reconnect makes new requests use a new connection. Requests in progress, including watches, stay
// on the old one until they end.
func (l *serverTransport) reconnect() {
	if old := l.current.Swap(l.newTransport()); old != nil {
		old.CloseIdleConnections()
	}
}

// close closes the connection; no request may be in progress.
func (l *serverTransport) close() {
	l.mu.Lock()
	if l.switchTimer != nil {
		l.switchTimer.Stop()
	}
	l.mu.Unlock()
	l.current.Load().CloseIdleConnections()
}

func (l *serverTransport) newTransport() *http.Transport {
	t := &http.Transport{
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return l.connect(ctx, "h2", "http/1.1")
		},
		IdleConnTimeout: idleTimeout,
		Protocols:       new(http.Protocols),
		HTTP2:           &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout},
	}
	t.Protocols.SetHTTP1(true)
	t.Protocols.SetHTTP2(true)
	return t
}

// RoundTrip implements http.RoundTripper.
func (l *serverTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	t := l.current.Load()
	resp, err := t.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if err := l.observeHalf(t, resp.StatusCode, resp.Header); err != nil {
		_ = resp.Body.Close() // nothing was read
		return nil, err
	}
	l.clock.observe(resp.Header)
	return resp, nil
}

// setServers replaces the list of servers. If one of them is better than the current one, for
// example because it has restarted, the node switches to it within a minute. Requests in progress
// stay on the old connection.
func (l *serverTransport) setServers(servers []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.servers = slices.Clone(servers)
	// The list is from a half that takes writes, and has the servers that have rejoined it.
	l.halves.referrals, l.halves.avoided = nil, nil
	l.scheduleSwitch(0)
}

// scheduleSwitch schedules a switch to a better server, if there is one, within returnTime after
// the given delay. The caller must hold l.mu.
func (l *serverTransport) scheduleSwitch(after time.Duration) {
	if l.connectedTo == "" || l.switchTimer != nil || l.order()[0] == l.connectedTo {
		return
	}
	l.switchTimer = time.AfterFunc(after+rand.N(returnTime), func() {
		l.mu.Lock()
		l.switchTimer = nil
		better := l.order()[0] != l.connectedTo
		l.mu.Unlock()
		if better {
			l.reconnect()
		}
	})
}

// order returns the servers in the order in which they are tried. A configured server that the
// cluster does not list comes last: its address may have changed, or it may be the only one that
// can be reached from here.
func (l *serverTransport) order() []string {
	list := orderServers(l.node, l.servers, l.dialTimes)
	if !slices.Contains(list, l.configured) {
		list = append(list, l.configured)
	}
	return l.halves.prefer(list)
}

func (l *serverTransport) orderedServers() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.order()
}

// connectedServer returns the current server, "" if there is none yet.
func (l *serverTransport) connectedServer() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.connectedTo
}

// connect returns a TLS connection to the first server that answers.
func (l *serverTransport) connect(ctx context.Context, protocols ...string) (net.Conn, error) {
	conn, server, err := dialFirst(ctx, l.orderedServers(), func(ctx context.Context, server string) (net.Conn, error) {
		return l.connectTo(ctx, server, protocols...)
	})
	if err == nil {
		l.mu.Lock()
		moved := l.connectedTo != "" && l.connectedTo != server
		l.connectedTo = server
		if moved {
			// A server that restarts stays in the list, so setServers is not called when it is
			// back.
			l.scheduleSwitch(restartTime)
		}
		l.mu.Unlock()
	}
	return conn, err
}

// recordDialTime records how long it took to connect to a server.
func (l *serverTransport) recordDialTime(server string, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if had, ok := l.dialTimes[server]; !ok || took < had {
		l.dialTimes[server] = took
	}
}

// connectTo opens a TLS connection to a server and verifies that the server belongs to the cluster.
func (l *serverTransport) connectTo(ctx context.Context, server string, protocols ...string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	begin := time.Now()
	raw, err := l.dial(ctx, "tcp", server)
	if err != nil {
		return nil, err
	}
	l.recordDialTime(server, time.Since(begin))
	conn := tls.Client(raw, l.tls(protocols))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("%s: %w", server, err)
	}
	return conn, nil
}

func (l *serverTransport) tls(protocols []string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, RootCAs: l.roots.Load(), ServerName: apiServerName, NextProtos: protocols,
		VerifyConnection: rejectNodeCertificate, CurvePreferences: tlsconfig.ClusterCurves,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if c := l.certificate(); c != nil {
				return c, nil
			}
			return &tls.Certificate{}, nil
		},
	}
}

var errNodeCertificate = errors.New("the server presents a node's certificate")

// rejectNodeCertificate rejects servers that present a node's certificate. In earlier versions one
// CA signed the certificates of both nodes and servers, and a node's certificate could contain the
// API server's name.
func rejectNodeCertificate(s tls.ConnectionState) error {
	if slices.Contains(s.PeerCertificates[0].Subject.Organization, nodesGroup) {
		return errNodeCertificate
	}
	return nil
}
