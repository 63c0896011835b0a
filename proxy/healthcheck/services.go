package healthcheck

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"skiff/internal/network/connlimit"

	"k8s.io/apimachinery/pkg/types"
)

// retryAfter is the interval between attempts to listen on a port that is in use.
const retryAfter = 30 * time.Second

// Service is the health check of a service.
type Service struct {
	// Port is spec.healthCheckNodePort.
	Port uint16
	// Endpoints is the number of ready endpoints on this node.
	Endpoints int
}

// Services serves the health check node port of each service with a local traffic policy. The
// status is 200 if the service has a ready endpoint on this node, otherwise 503.
type Services struct {
	health *Health
	// listen is listenTCP, except in tests.
	listen func(port uint16) (net.Listener, error)
	// clients limits the connections to all ports together.
	clients *connlimit.Limiter

	mu     sync.Mutex
	checks map[types.NamespacedName]*check
	// closed means that Run has returned, and no more ports are opened.
	closed bool
	wg     sync.WaitGroup
}

// NewServices returns Services without any checks.
func NewServices(health *Health) *Services {
	return &Services{health: health, listen: listenTCP, clients: &connlimit.Limiter{Limit: maxConns}, checks: map[types.NamespacedName]*check{}}
}

func listenTCP(port uint16) (net.Listener, error) {
	return net.Listen("tcp", net.JoinHostPort("", strconv.Itoa(int(port))))
}

// check is the http.Handler for one service.
type check struct {
	name types.NamespacedName
	of   *Services
	Service
	// server is nil if the port could not be opened.
	server *http.Server
	// failed means that the error of the listener has been logged.
	failed bool
}

// Run retries ports that are in use until ctx is done. Then it closes all ports.
func (s *Services) Run(ctx context.Context) error {
	again := time.NewTicker(retryAfter)
	defer again.Stop()
	for {
		select {
		case <-again.C:
			s.mu.Lock()
			s.openAll()
			s.mu.Unlock()
		case <-ctx.Done():
			s.mu.Lock()
			s.closed = true
			for _, c := range s.checks {
				c.close()
			}
			s.mu.Unlock()
			s.wg.Wait()
			return nil
		}
	}
}

// Sync replaces the health checks.
func (s *Services) Sync(wanted map[types.NamespacedName]Service) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, c := range s.checks {
		if w, ok := wanted[name]; !ok || w.Port != c.Port {
			c.close()
			delete(s.checks, name)
		}
	}
	for name, w := range wanted {
		if c := s.checks[name]; c != nil {
			c.Endpoints = w.Endpoints
			continue
		}
		s.checks[name] = &check{name: name, of: s, Service: w}
	}
	s.openAll()
}

// openAll opens the ports that are not open yet. The caller must hold s.mu.
func (s *Services) openAll() {
	if s.closed {
		return
	}
	for _, c := range s.checks {
		if c.server != nil {
			continue
		}
		l, err := s.listen(c.Port)
		if err != nil {
			if !c.failed {
				slog.Error("cannot listen on a service's health check node port, retrying", "service", c.name, "port", c.Port, "err", err)
			}
			c.failed = true
			continue
		}
		c.failed, c.server = false, newServer(c)
		server := c.server
		s.wg.Go(func() {
			if err := server.Serve(connlimit.ListenHTTP(s.clients.Listen(l), nil)); !errors.Is(err, http.ErrServerClosed) {
				slog.Error("cannot serve a service's health check", "service", c.name, "err", err)
			}
		})
	}
}

func (c *check) close() {
	if c.server != nil {
		_ = c.server.Close()
		c.server = nil
	}
}

// ServeHTTP implements http.Handler. The response has kube-proxy's format.
func (c *check) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	c.of.mu.Lock()
	count := c.Endpoints
	c.of.mu.Unlock()
	type service struct {
		Namespace string `json:"namespace"`
		Name      string `json:"name"`
	}
	healthy := c.of.health.Healthy()
	body, err := json.MarshalIndent(struct {
		Service   service `json:"service"`
		Endpoints int     `json:"localEndpoints"`
		Healthy   bool    `json:"serviceProxyHealthy"`
	}{service{c.name.Namespace, c.name.Name}, count, healthy}, "", "\t")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("X-Load-Balancing-Endpoint-Weight", strconv.Itoa(count))
	reply(w, count > 0 && healthy, body)
}
