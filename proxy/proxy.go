// Package proxy implements the cluster's services on one node. It watches services and their
// endpoints through the process's shared informers, keeps the kernel's rules in sync with them, and
// serves DNS and mDNS.
package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/host/hostnet"
	"skiff/internal/kube/informers"
	"skiff/internal/protocol/health"
	"skiff/proxy/dns"
	"skiff/proxy/firewall"
	"skiff/proxy/healthcheck"
	"skiff/proxy/lb"
	"skiff/proxy/loopback"
	"skiff/proxy/mdns"
	"skiff/proxy/nft"
	"skiff/proxy/service"
)

// Config configures a Proxy.
type Config struct {
	NodeName string
	// NodeIPs are the node's addresses, one per family. SetNodeIPs changes them.
	NodeIPs       []netip.Addr
	PodCIDRs      []netip.Prefix
	ServiceCIDRs  []netip.Prefix
	ClusterDNS    []netip.Addr
	ClusterDomain string
	// AddedServiceCIDRs are further service ranges. SetAddedServiceCIDRs changes them.
	AddedServiceCIDRs []netip.Prefix
	// ReservedPorts are the host ports that nodes and API servers listen on. Services cannot use
	// them.
	ReservedPorts []corev1.ContainerPort
	// DNSConfig is an informer for only the ConfigMap with which users configure DNS. The caller
	// runs it. nil means the default settings.
	DNSConfig cache.SharedIndexInformer
	// ResolvConf is the file with the upstream DNS servers; "" means the box's.
	ResolvConf string
	// OnServer means that the node is that of a server.
	OnServer bool
	// Client reports on load balancers as the node. nil reports nothing.
	Client kubernetes.Interface
	// Warn records an event. It may be nil.
	Warn func(o *corev1.ObjectReference, reason, message string)
	// OwnPodNetwork means that Skiff's plugin gives the pods their addresses, so that it is known which one no pod has.
	OwnPodNetwork bool
	// KeepPodSources and NoMasquerade are those of nft.Config.
	KeepPodSources bool
	NoMasquerade   []netip.Prefix
	// DisableServices and DisableDNS leave services and the cluster's DNS to other programs.
	DisableServices, DisableDNS bool
}

// Dataplane applies service rules.
type Dataplane interface {
	// Reset replaces all rules.
	Reset(service.Rules) error
	// Apply changes rules. After an error the state is unknown until Reset succeeds.
	Apply([]service.Change) error
	// Check returns an error if another program has removed the rules.
	Check() error
}

// Proxy is the service proxy and DNS server of one node.
type Proxy struct {
	cfg     Config
	proxier *proxier
	kernel  *kernel
	healthz *healthcheck.Proxy
	dns     *dns.Server
	mdns    *mdns.Responder
	// balancer is the node's part of the load balancers.
	balancer *lb.Balancer

	mu      sync.Mutex
	nodeIPs []netip.Addr
	// added are the added service ranges, and exclusive those of them that are routed to loopback.
	added, exclusive []netip.Prefix
	// running means that addresses and routes are updated when nodeIPs change.
	running bool
}

// New returns a Proxy that uses the factory's informers. It must be called before the factory and
// cfg.DNSConfig are started.
func New(cfg Config, factory informers.Factory) (*Proxy, error) {
	p := &Proxy{cfg: cfg, nodeIPs: cfg.NodeIPs}
	p.mdns = mdns.New(p.home)
	if !cfg.DisableDNS {
		source, err := dns.NewSource(factory, cfg.NodeName)
		if err != nil {
			return nil, err
		}
		p.dns, err = dns.New(dns.Config{Domain: cfg.ClusterDomain, Listen: cfg.ClusterDNS, Source: source, ConfigMap: cfg.DNSConfig, ResolvConf: cfg.ResolvConf})
		if err != nil {
			return nil, err
		}
	}
	if cfg.DisableServices {
		return p, p.watchNames(factory)
	}
	var err error
	if p.kernel, err = newKernel(cfg); err != nil {
		return nil, err
	}
	node := service.Node{Name: cfg.NodeName, LocalDNS: p.localDNS(), IPs: cfg.NodeIPs}
	ranges := service.Ranges{ServiceCIDRs: cfg.ServiceCIDRs, PodCIDRs: cfg.PodCIDRs, Ports: cfg.ReservedPorts}
	if p.proxier, err = newProxier(node, ranges, factory, p.kernel, newMetrics(p.kernel.families())); err != nil {
		return nil, err
	}
	p.proxier.onAddedRanges, p.proxier.warn = p.claimRanges, cfg.Warn
	if cfg.OwnPodNetwork {
		p.proxier.setProxySource = p.kernel.setProxySource
	}
	p.SetAddedServiceCIDRs(cfg.AddedServiceCIDRs)
	p.healthz = healthcheck.NewProxy(p.proxier.health, p.kernel.families())
	p.balancer, err = lb.New(lb.Config{NodeName: cfg.NodeName, Client: cfg.Client, Slices: p.proxier.slicesOf, SetHost: p.proxier.setHost}, factory)
	return p, errors.Join(err, p.watchNames(factory))
}

// localDNS returns the service addresses on which this node serves DNS itself.
func (p *Proxy) localDNS() []netip.Addr {
	if p.cfg.DisableDNS {
		return nil
	}
	return p.cfg.ClusterDNS
}

// Run runs the proxy until ctx is done. It leaves the kernel's rules in place, so that services
// keep working while Skiff restarts. It calls ready once services and DNS work.
func (p *Proxy) Run(ctx context.Context, ready func()) error {
	if p.kernel != nil {
		defer p.kernel.close()
	}
	if err := p.ensureLocal(func() { p.running = true }); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	var starting atomic.Int32
	starting.Store(2) // services, DNS
	started := func() {
		if starting.Add(-1) == 0 {
			group.Go(func() error { ready(); return nil })
		}
	}
	start := func(enabled bool, run func(ctx context.Context, ready func()) error) {
		if !enabled {
			started()
			return
		}
		group.Go(func() error { return run(ctx, started) })
	}
	group.Go(func() error { p.passFirewalls(ctx); return nil })
	if p.proxier != nil {
		group.Go(func() error { p.kernel.connections.Run(ctx); return nil })
		group.Go(func() error { return p.healthz.Run(ctx, fmt.Sprintf(":%d", healthcheck.Port)) })
		group.Go(func() error { return p.proxier.healthServer.Run(ctx) })
	}
	start(true, p.runServices)
	start(p.dns != nil, p.dns.Run)
	p.mdns.Run(ctx)
	return group.Wait()
}

// runServices runs the proxier and the load balancers. The first rules need to know which ports of the
// box are free, and an address must not be announced before there are rules for it.
func (p *Proxy) runServices(ctx context.Context, ready func()) error {
	if p.proxier == nil {
		return p.runWithoutServices(ctx, ready)
	}
	if err := p.balancer.Prepare(ctx); err != nil {
		return err
	}
	var balancer errgroup.Group
	err := p.proxier.run(ctx, func() {
		balancer.Go(func() error { p.balancer.Run(ctx); return nil })
		ready()
	})
	return errors.Join(err, balancer.Wait())
}

// passFirewalls lets the pods' packets through other programs' firewalls until ctx ends. Most boxes have
// none, so a failure is only logged.
func (p *Proxy) passFirewalls(ctx context.Context) {
	cfg := firewall.Config{PodCIDRs: p.cfg.PodCIDRs, Log: slog.Default()}
	for _, port := range p.cfg.ReservedPorts {
		if port.Protocol == corev1.ProtocolTCP {
			cfg.Ports = append(cfg.Ports, uint16(port.HostPort))
		}
	}
	if err := firewall.Run(ctx, cfg); err != nil {
		slog.Warn("a firewall may drop the pods' packets", "err", err)
	}
}

// SetNodeIPs changes the node's addresses.
func (p *Proxy) SetNodeIPs(ips []netip.Addr) error {
	if p.proxier != nil {
		p.proxier.setNodeIPs(ips)
	}
	return p.ensureLocal(func() { p.nodeIPs = ips })
}

// ensureLocal calls change, and then updates the node's addresses and routes if the proxy is
// running.
func (p *Proxy) ensureLocal(change func()) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	if !p.running {
		return nil
	}
	if err := hostnet.PreferMainTable(slices.Concat(p.cfg.PodCIDRs, p.cfg.ServiceCIDRs, p.exclusive)); err != nil {
		slog.Warn("a VPN may capture the packets to pods and services", "err", err)
	}
	return loopback.Ensure(loopback.Config{Addresses: p.localDNS(), ServiceCIDRs: p.cfg.ServiceCIDRs, Added: p.exclusive, Sources: p.nodeIPs, NoRoutes: p.proxier == nil})
}

// BalancerProblems returns what is wrong with the addresses that this node announces.
func (p *Proxy) BalancerProblems() []health.Problem {
	if p == nil || p.balancer == nil {
		return nil
	}
	return p.balancer.Problems()
}

// Collectors returns the metrics of the enabled components.
func (p *Proxy) Collectors() (list []prometheus.Collector) {
	if p.dns != nil {
		list = append(list, p.dns)
	}
	if p.proxier != nil {
		list = append(list, p.proxier.metrics.collectors()...)
		list = append(list, p.kernel.collectors()...)
		list = append(list, p.healthz.Collectors()...)
		list = append(list, p.balancer)
	}
	return list
}

// AcceptDirectConnections exempts this process's connections to servers (hostnet.DirectDialer) from
// rules that an earlier process has left in the kernel.
func AcceptDirectConnections() error {
	return errors.Join(nft.AcceptDirectConnections(), lb.RemoveRedirect())
}

// Remove removes everything that a Proxy has created on this box: rules, addresses and routes.
func Remove(clusterDNS []netip.Addr) error {
	return errors.Join(
		lb.Remove(), nft.Delete(), nft.DeletePolicies(), firewall.Remove(), loopback.Remove(clusterDNS), hostnet.RemoveServerRoutes(), hostnet.PreferMainTable(nil),
	)
}

const (
	// retryAfter is the interval between attempts to replace all rules.
	retryAfter = time.Second
	// checkEvery is the interval between checks that the rules still exist.
	checkEvery = 10 * time.Second
)
