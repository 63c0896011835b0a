package ingress

import (
	"crypto/tls"
	"log"
	"log/slog"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/network/connlimit"
)

// server handles the clients, in the proxy's process. Of its Config, it only has the logger.
type server struct {
	cfg Config
	// table is replaced with each change of the configuration.
	table      atomic.Pointer[table]
	endpoints  *endpointCache
	transports *transports
	// mirrors only read small heads, because there is no client to charge for their responses.
	mirrors *transports
	// connections and requests limit what clients and backends can hold.
	connections *connlimit.Limiter
	requests    *slots
	rates       rates
	// hashing is held while a password is hashed, so that guessing takes at most one core.
	hashing chan struct{}
	// matching is the same for costly regular expressions.
	matching   chan struct{}
	selfSigned func() (*tls.Certificate, error)
	// errorLog receives the errors of net/http, which clients and backends can cause at will.
	errorLog *log.Logger
	// background has the goroutines to wait for at the end.
	background sync.WaitGroup

	// parts is only used by load.
	parts map[string]*part
}

func newServer(cfg Config) *server {
	limit := capacity()
	s := &server{
		cfg: cfg, endpoints: newEndpointCache(),
		connections: &connlimit.Limiter{Limit: limit}, requests: newSlots(limit), hashing: make(chan struct{}, 1), matching: make(chan struct{}, 1),
		selfSigned: sync.OnceValues(newSelfSigned), errorLog: slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelDebug),
	}
	s.transports, s.mirrors = s.newTransports(maxResponseHeaderBytes), s.newTransports(usualResponseHead)
	s.table.Store(&table{})
	return s
}

// load replaces the table. It only compiles the Secrets that have changed.
func (s *server) load(secrets []any) {
	parts := make(map[string]*part, len(secrets))
	for _, obj := range secrets {
		secret := obj.(*corev1.Secret)
		p := s.parts[secret.Name]
		if p == nil || p.secret != secret {
			var err error
			if p, err = compilePart(secret); err != nil {
				s.cfg.Logger.Error("ignoring a part of the ingress configuration", "err", err)
			}
		}
		parts[secret.Name] = p
	}
	s.parts = parts
	s.table.Store(newTable(parts, s.table.Load()))
	s.rates.forgetIdle()
}
