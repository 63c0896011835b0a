package healthcheck

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"time"

	"skiff/internal/chans"
	"skiff/internal/network/connlimit"

	"github.com/prometheus/client_golang/prometheus"
)

// Port is the port of kube-proxy's health checks.
const Port = 10256

// maxConns limits the connections to the port of the service proxy, and those to the ports of all
// services together. Anyone can open them.
const maxConns = 200

// Proxy serves the health of the service proxy. /livez reports whether the rules are up to date.
// /healthz also reports whether load balancers may send traffic to this node.
type Proxy struct {
	health   *Health
	families []string
	// healthz and livez count responses by status code.
	healthz, livez *prometheus.CounterVec
}

// NewProxy returns the health checks of a proxy for the given IP families ("IPv4", "IPv6").
func NewProxy(health *Health, families []string) *Proxy {
	counter := func(name, path string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: name, Help: "Answers to " + path + " of the service proxy, by their code.",
		}, []string{"code"})
	}
	return &Proxy{
		health: health, families: families,
		healthz: counter("kubeproxy_proxy_healthz_total", "/healthz"), livez: counter("kubeproxy_proxy_livez_total", "/livez"),
	}
}

// Collectors returns the server's metrics.
func (p *Proxy) Collectors() []prometheus.Collector {
	return []prometheus.Collector{p.healthz, p.livez}
}

// Run serves the health checks until ctx is done. If the address is in use, it logs a warning once
// and retries.
func (p *Proxy) Run(ctx context.Context, address string) error {
	for said := false; ; said = true {
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
		if err == nil {
			return serve(ctx, connlimit.Listen(l, maxConns), p)
		}
		if ctx.Err() != nil {
			return nil
		}
		if !said {
			slog.Warn("cannot serve health checks for load balancers, retrying", "address", address, "err", err)
		}
		if !chans.Sleep(ctx, retryAfter) {
			return nil
		}
	}
}

// serve serves requests until ctx is done.
func serve(ctx context.Context, l net.Listener, h http.Handler) error {
	server := newServer(h)
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(connlimit.ListenHTTP(l, nil)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// newServer returns a server with timeouts and a limit for the size of headers.
func newServer(h http.Handler) *http.Server {
	return connlimit.ConfigureServer(&http.Server{
		Handler: h, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 10 * time.Second,
		WriteTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
	})
}

// family is the status of one IP family.
type family struct {
	LastUpdated time.Time `json:"lastUpdated"`
	Healthy     bool      `json:"healthy"`
}

// answer is a response in kube-proxy's format.
type answer struct {
	LastUpdated  time.Time         `json:"lastUpdated"`
	CurrentTime  time.Time         `json:"currentTime"`
	NodeEligible *bool             `json:"nodeEligible,omitempty"`
	Healthy      bool              `json:"healthy"`
	Status       map[string]family `json:"status,omitempty"`
}

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s := p.health.state()
	a := answer{LastUpdated: s.updated, CurrentTime: s.now, Healthy: s.healthy, Status: map[string]family{}}
	for _, f := range p.families {
		a.Status[f] = family{s.updated, s.healthy}
	}
	counter, ok := p.livez, s.healthy
	switch r.URL.Path {
	case "/livez":
	case "/healthz":
		eligible := !s.leaving
		a.NodeEligible, counter, ok = &eligible, p.healthz, s.healthy && eligible
	default:
		http.NotFound(w, r)
		return
	}
	if ok {
		// If no change is pending, the rules are up to date now.
		a.LastUpdated = s.now
	}
	counter.WithLabelValues(strconv.Itoa(code(ok))).Inc()
	body, err := json.Marshal(a)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	reply(w, ok, body)
}

func code(ok bool) int {
	if ok {
		return http.StatusOK
	}
	return http.StatusServiceUnavailable
}

func reply(w http.ResponseWriter, ok bool, body []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(code(ok))
	_, _ = w.Write(body)
}
