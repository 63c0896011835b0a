package api

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"

	"skiff/internal/network/connlimit"
	"skiff/internal/network/linger"
)

const (
	// drainTimeout bounds the wait for active requests on shutdown.
	drainTimeout = 5 * time.Second
	idleTimeout  = 90 * time.Second
	// maxHeader bounds the size of a request's headers, path and query. Upstream allows 1 MiB,
	// which clients could send on every stream of every connection before authentication.
	maxHeader = 128 << 10
	// stalledWriteTimeout bounds a write that makes no progress because the client does not read.
	stalledWriteTimeout = 2 * time.Minute
)

// Shutdown makes /readyz fail and ends watches, so that clients reconnect to other servers. It does
// not stop other requests.
func (s *Server) Shutdown() {
	s.draining.Store(true)
	s.end()
}

// errShuttingDown makes a client try again after a second, perhaps on another server.
func errShuttingDown() error {
	return apierrors.NewTooManyRequests("The apiserver is shutting down, please try again later.", 1)
}

// spreadClients asks for a GOAWAY now and then. Otherwise clients stay with one server for good, and
// one that has restarted gets none. The connection's active requests and watches continue. Nodes
// are exempt, because they choose a server themselves.
func (c *call) spreadClients() {
	if chance := c.s.cfg.GoawayChance; chance > 0 && c.r.ProtoMajor == 2 && rand.Float64() < chance && !slices.Contains(c.user.GetGroups(), user.NodesGroup) {
		c.w.Header().Set("Connection", "close")
	}
}

// Serve serves HTTP/2 and HTTP/1.1 over TLS on l until ctx is done. If tlsConfig is nil, it serves
// them without TLS. When ctx is done, it stops accepting connections, ends watches, waits for
// the other requests and returns nil.
func (s *Server) Serve(ctx context.Context, l net.Listener, tlsConfig *tls.Config) error {
	srv := &http.Server{
		Handler:           s,
		Protocols:         &http.Protocols{},
		ReadHeaderTimeout: 32 * time.Second, // against clients that send headers very slowly
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		ConnState:         linger.ConnState,
		ErrorLog:          slog.NewLogLogger(quiet{s.cfg.Logger.Handler()}, slog.LevelDebug),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: 250,
			WriteByteTimeout:     stalledWriteTimeout,
			// A larger table is useless: each response has its own Audit-Id, which fills the table.
			MaxEncoderHeaderTableSize:     1 << 10,
			MaxReadFrameSize:              16 << 10,
			MaxReceiveBufferPerStream:     256 << 10,
			MaxReceiveBufferPerConnection: 1 << 20,
		},
	}
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetUnencryptedHTTP2(true)
	connlimit.ConfigureServer(srv)
	l = newAcceptor(linger.Listen(l), tlsConfig, s)
	failed := make(chan error, 1)
	go func() { failed <- srv.Serve(l) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	s.Shutdown()
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
	defer cancel()
	if err := srv.Shutdown(drain); err != nil {
		_ = srv.Close()
	}
	if err := <-failed; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// quiet logs the HTTP server's messages about clients, such as failed TLS handshakes, at
// debug level.
type quiet struct{ slog.Handler }

func (q quiet) Enabled(ctx context.Context, _ slog.Level) bool {
	return q.Handler.Enabled(ctx, slog.LevelDebug)
}
