// Package dns implements the cluster's DNS server, which runs on every node. It answers queries for
// services and endpoints from the process's shared informers. It forwards all other queries to the
// box's resolvers, and caches the responses. On request, it also answers the LAN, but only for the names
// that were granted there (package dnsconfig).
package dns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"syscall"
	"time"

	"skiff/internal/chans"
	"skiff/internal/network/connlimit"
	"skiff/internal/protocol/dnsconfig"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/tools/cache"
)

// Config configures a Server.
type Config struct {
	// Domain is the cluster's domain without a trailing dot: "cluster.local".
	Domain string
	// Listen are the addresses to listen on. They must exist on the box.
	Listen []netip.Addr
	Source Source
	// ConfigMap is an informer for only the ConfigMap skiff-dns. The caller runs it. nil means the
	// default settings.
	ConfigMap cache.SharedIndexInformer
	// ResolvConf is the file with the upstream servers; "" means the box's.
	ResolvConf string
}

// Server is a DNS server.
type Server struct {
	cfg Config
	// port and lanPort only differ from the usual ones in tests.
	port, lanPort uint16
	handler       *handler
	upstream      *resolvConf
	tableChanged  chan struct{}

	mu sync.Mutex
	// data and custom are those of the two ConfigMaps.
	data, custom map[string]string
	// failure and lanFailure are why the server does not listen.
	failure, lanFailure error
}

// New returns a Server; Run starts it. New must be called before the ConfigMap's informer is
// started.
func New(cfg Config) (*Server, error) {
	upstream := &resolvConf{path: cmp.Or(cfg.ResolvConf, "/etc/resolv.conf"), own: cfg.Listen, now: time.Now}
	s := &Server{cfg: cfg, port: 53, lanPort: dnsconfig.LANPort, upstream: upstream, tableChanged: make(chan struct{}, 1), handler: &handler{
		zone:          &zone{origin: dns.CanonicalName(cfg.Domain), source: cfg.Source, servers: cfg.Listen},
		cache:         newResponseCache(time.Now),
		forward:       newForwarder(),
		waiting:       &slots{free: maxWaiting, used: map[netip.Addr]int{}},
		hostServers:   upstream.list,
		searchDomains: upstream.search,
		metrics:       newMetrics(),
		rotation:      rand.IntN,
	}}
	s.configure(nil)
	s.handler.names.Store(&names{})
	return s, s.watchConfig()
}

// maxConns limits the TCP connections to each address. Clients use TCP only for long answers.
const maxConns = 1000

// listenRetry is the interval between attempts to listen on a port that is in use.
const listenRetry = 2 * time.Second

// Run serves DNS until ctx is done. It calls ready once it listens on all addresses. It also calls
// ready if port 53 is in use, because a pod in the host's network that uses the port must not
// prevent the node from starting.
func (s *Server) Run(ctx context.Context, ready func()) error {
	servers, err := s.listen(ctx, s.port, s.handler)
	if errors.Is(err, syscall.EADDRINUSE) {
		slog.Error("port 53 is in use by another program; pods of this node have no DNS until it is free (see ss -lnp sport = 53)", "err", err)
		s.setFailure(&s.failure, err)
		ready()
		ready = func() { slog.Info("port 53 is free, DNS works again") }
	}
	for errors.Is(err, syscall.EADDRINUSE) {
		if !chans.Sleep(ctx, listenRetry) {
			return nil
		}
		servers, err = s.listen(ctx, s.port, s.handler)
	}
	if s.setFailure(&s.failure, nil); err != nil {
		return err
	}
	group, running := errgroup.WithContext(ctx)
	stop := start(group, servers)
	ready()
	s.serveLAN(running)
	if err := stop(); err != nil && ctx.Err() == nil {
		return fmt.Errorf("serve DNS: %w", err)
	}
	return nil
}

// start runs the servers in a group until stop is called.
func start(group *errgroup.Group, servers []*dns.Server) (stop func() error) {
	for _, srv := range servers {
		group.Go(srv.ActivateAndServe)
	}
	return func() error {
		// A server that has not started serving cannot be shut down; closing its socket stops it.
		for _, srv := range servers {
			_ = srv.Shutdown()
		}
		closeAll(servers)
		return group.Wait()
	}
}

func (s *Server) listen(ctx context.Context, port uint16, handler dns.Handler) (servers []*dns.Server, err error) {
	defer func() {
		if err != nil {
			closeAll(servers)
		}
	}()
	var lc net.ListenConfig
	for _, addr := range s.cfg.Listen {
		at := net.JoinHostPort(addr.String(), strconv.Itoa(int(port)))
		packets, err := lc.ListenPacket(ctx, "udp", at)
		if err != nil {
			return servers, fmt.Errorf("listen for DNS on %s/udp: %w", at, err)
		}
		// When the timeout of a read ends, the library only starts the next one. By default, that is every two seconds.
		servers = append(servers, &dns.Server{PacketConn: packets, Handler: handler, UDPSize: udpSize, ReadTimeout: time.Hour})
		stream, err := lc.Listen(ctx, "tcp", at)
		if err != nil {
			return servers, fmt.Errorf("listen for DNS on %s/tcp: %w", at, err)
		}
		servers = append(servers, &dns.Server{
			Listener: connlimit.Listen(stream, maxConns), Handler: handler, DecorateReader: func(r dns.Reader) dns.Reader { return shortQueries{r} },
		})
	}
	return servers, nil
}

func closeAll(servers []*dns.Server) {
	for _, srv := range servers {
		if srv.PacketConn != nil {
			srv.PacketConn.Close()
		}
		if srv.Listener != nil {
			srv.Listener.Close()
		}
	}
}
