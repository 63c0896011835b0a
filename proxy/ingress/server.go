package ingress

import (
	"context"
	"crypto/tls"
	"log"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/connlimit"
	"skiff/internal/informers"
)

// retryAfter is the time until the next attempt to listen on a port, or to report that.
const retryAfter = 2 * time.Second

// server is the state of a proxy while the node runs it.
type server struct {
	cfg Config
	// table is replaced with each change of the configuration.
	table      atomic.Pointer[table]
	endpoints  *endpointCache
	transports transports
	// connections and requests limit what clients and backends can hold.
	connections *connlimit.Limiter
	requests    *slots
	// hashing is held while a password is hashed, so that guessing takes at most one core.
	hashing chan struct{}
	// matching is the same for costly regular expressions.
	matching   chan struct{}
	selfSigned func() (*tls.Certificate, error)
	// errorLog receives the errors of net/http, which clients and backends can cause at will.
	errorLog *log.Logger
	// background has the goroutines that run has to wait for.
	background sync.WaitGroup

	// Only run uses the following.
	parts     map[string]*part
	listeners map[uint16]*listener
	// unavailable are the ports on which it cannot listen, and reported means that the cluster knows them.
	unavailable []uint16
	reported    bool
}

func newServer(cfg Config) *server {
	limit := capacity()
	s := &server{
		cfg: cfg, endpoints: newEndpointCache(cfg), transports: newTransports(),
		connections: &connlimit.Limiter{Limit: limit}, requests: newSlots(limit), hashing: make(chan struct{}, 1), matching: make(chan struct{}, 1),
		selfSigned: sync.OnceValues(newSelfSigned), errorLog: slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelDebug),
		listeners: map[uint16]*listener{},
	}
	s.table.Store(&table{})
	return s
}

// run follows the configuration until ctx ends.
func (s *server) run(ctx context.Context) {
	defer s.transports.close()
	defer s.background.Wait()
	secrets, changed := s.cfg.Secrets(), make(chan struct{}, 1)
	_, _ = secrets.AddEventHandler(informers.OnKey(func(string) { signal(changed) })) // fails only after it has stopped
	s.background.Go(func() { secrets.RunWithContext(ctx) })
	if !cache.WaitFor(ctx, "", secrets.HasSyncedChecker()) {
		return
	}
	for {
		s.load(secrets.GetStore().List())
		var retry <-chan time.Time
		if s.updateListeners(ctx); !s.reported || len(s.unavailable) > 0 {
			retry = time.After(retryAfter)
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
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
	t := newTable(parts, s.table.Load())
	s.table.Store(t)
	s.endpoints.retain(t.services)
}

// updateListeners opens and closes ports, and reports those that it cannot open.
func (s *server) updateListeners(ctx context.Context) {
	ports := s.table.Load().ports
	for number, l := range s.listeners {
		if _, wanted := ports[number]; !wanted {
			l.close()
			delete(s.listeners, number)
		}
	}
	var unavailable []uint16
	for number := range ports {
		if s.listeners[number] != nil {
			continue
		}
		l, err := s.listen(ctx, number)
		if err == nil {
			s.listeners[number] = l
			continue
		}
		if unavailable = append(unavailable, number); !slices.Contains(s.unavailable, number) {
			s.cfg.Logger.Warn("the ingress proxy cannot listen on a port; stop the program that uses it (ss -tlnp), or choose other nodes", "port", number, "err", err)
		}
	}
	slices.Sort(unavailable)
	if !s.reported || !slices.Equal(unavailable, s.unavailable) {
		ctx, cancel := context.WithTimeout(ctx, retryAfter)
		defer cancel()
		s.unavailable, s.reported = unavailable, s.cfg.ReportUnavailable(ctx, unavailable) == nil
	}
}
