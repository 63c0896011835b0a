// Package dns implements the cluster's DNS server, which runs on every node. It answers queries for
// services and endpoints from the process's shared informers. It forwards all other queries to the
// box's resolvers, and caches the responses.
package dns

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"time"

	"skiff/internal/network/connlimit"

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
}

// Server is a DNS server.
type Server struct {
	cfg     Config
	port    uint16 // 53 except in tests
	handler *handler
}

// New returns a Server; Run starts it. New must be called before the ConfigMap's informer is
// started.
func New(cfg Config) (*Server, error) {
	upstream := &resolvConf{path: "/etc/resolv.conf", own: cfg.Listen, now: time.Now}
	s := &Server{cfg: cfg, port: 53, handler: &handler{
		zone:        &zone{origin: dns.CanonicalName(cfg.Domain), source: cfg.Source, servers: cfg.Listen},
		cache:       newResponseCache(time.Now),
		forward:     newForwarder(),
		waiting:     &slots{free: maxWaiting, used: map[netip.Addr]int{}},
		hostServers: upstream.list,
		metrics:     newMetrics(),
		rotation:    rand.IntN,
	}}
	s.configure(nil)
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
	servers, err := s.listen(ctx)
	if errors.Is(err, syscall.EADDRINUSE) {
		slog.Error("port 53 is in use by another program; pods of this node have no DNS until it is free (see ss -lnp sport = 53)", "err", err)
		ready()
		ready = func() { slog.Info("port 53 is free, DNS works again") }
	}
	for errors.Is(err, syscall.EADDRINUSE) {
		select {
		case <-time.After(listenRetry):
			servers, err = s.listen(ctx)
		case <-ctx.Done():
			return nil
		}
	}
	if err != nil {
		return err
	}
	var group errgroup.Group
	for _, srv := range servers {
		group.Go(srv.ActivateAndServe)
	}
	// A server that has not started serving cannot be shut down; closing its socket stops it.
	stop := context.AfterFunc(ctx, func() {
		for _, srv := range servers {
			_ = srv.Shutdown()
		}
		closeAll(servers)
	})
	defer stop()
	ready()
	if err := group.Wait(); err != nil && ctx.Err() == nil {
		return fmt.Errorf("serve DNS: %w", err)
	}
	return nil
}

func (s *Server) listen(ctx context.Context) (servers []*dns.Server, err error) {
	defer func() {
		if err != nil {
			closeAll(servers)
		}
	}()
	var lc net.ListenConfig
	for _, addr := range s.cfg.Listen {
		at := net.JoinHostPort(addr.String(), strconv.Itoa(int(s.port)))
		packets, err := lc.ListenPacket(ctx, "udp", at)
		if err != nil {
			return servers, fmt.Errorf("listen for DNS on %s/udp: %w", at, err)
		}
		servers = append(servers, &dns.Server{PacketConn: packets, Handler: s.handler, UDPSize: udpSize})
		stream, err := lc.Listen(ctx, "tcp", at)
		if err != nil {
			return servers, fmt.Errorf("listen for DNS on %s/tcp: %w", at, err)
		}
		servers = append(servers, &dns.Server{
			Listener: connlimit.Listen(stream, maxConns), Handler: s.handler, DecorateReader: func(r dns.Reader) dns.Reader { return shortQueries{r} },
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
