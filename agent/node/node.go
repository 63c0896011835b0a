// Package node runs one Kubernetes node: the container runtime, the kubelet, the overlay, and the
// service proxy with DNS. A server runs its node in its own process. Servers and agents use the
// same code and differ only in how they connect to the API.
//
//	n, err := node.New(cfg, deps, factory)   // before the informers start
//	err = n.Run(ctx, open, ready)            // open returns the runtime
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet"
	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/rootdir"
	"skiff/internal/chans"
	"skiff/internal/host/userlimit"
	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/defaults"
	"skiff/internal/kube/informers"
	"skiff/internal/kube/scrape"
	"skiff/internal/programs"
	"skiff/internal/protocol/permit"
	"skiff/internal/protocol/podlan"
	"skiff/proxy"
	"skiff/proxy/ingress"
	"skiff/proxy/netpol"
	"skiff/proxy/overlay"
	"skiff/runtime/cni"
	"skiff/runtime/containerd"
	"skiff/runtime/containerd/images"
	"skiff/runtime/cri"
	"skiff/runtime/external"
	"skiff/runtime/instance"
)

// Config configures a node.
type Config struct {
	Kubelet kubelet.Config
	Proxy   proxy.Config
	// DataDir is the instance's data directory.
	DataDir string
	// RuntimeEndpoint is the CRI socket of an external container runtime. If empty, the node runs
	// the embedded containerd.
	RuntimeEndpoint string
	// ContainerdSocket is the path of a socket at which other programs on the box can use the embedded
	// containerd; "" for none.
	ContainerdSocket string
	// NRISocket is like ContainerdSocket, for NRI plugins.
	NRISocket string
	// OtherPodNetwork leaves the pod network to the program whose configuration is in CNI.
	OtherPodNetwork bool
	CNI             CNIDirs
	// Overlay is the overlay mode (overlay.Mode); "" means the default. MTU is the MTU of the pods'
	// links; 0 means the largest that fits.
	Overlay string
	MTU     int
	// ReservedPorts is the result of the function ReservedPorts for the cluster.
	ReservedPorts []corev1.ContainerPort
	// OnTrial means that an upgrade is trying this version, and may return to the old one.
	OnTrial bool
	// Saved is nil on a server, which does not depend on another box.
	Saved  Saved
	Logger *slog.Logger
}

// Runtime is a node's container runtime.
type Runtime struct {
	Runtime cri.Runtime
	Images  cri.Images
	// Either daemon or external is nil.
	daemon   *containerd.Daemon
	external *external.Runtime
	close    func() error
}

// OpenRuntime starts the embedded containerd, or connects to the external runtime. It needs no
// information about the cluster, so it can run while the API server starts.
func OpenRuntime(cfg Config) (*Runtime, error) {
	if err := checkSameRuntime(cfg); err != nil {
		return nil, err
	}
	if cfg.RuntimeEndpoint != "" {
		conn, err := external.Open(cfg.RuntimeEndpoint, cfg.DataDir, cfg.CNI.Conf, cfg.CNI.Bin)
		if err != nil {
			return nil, fmt.Errorf("container-runtime-endpoint: %w", err)
		}
		return &Runtime{Runtime: conn, Images: conn, external: conn, close: conn.Close}, nil
	}
	if err := external.Remove(cfg.DataDir); err != nil {
		cfg.Logger.Warn("cannot clean up after another container runtime", "err", err)
	}
	conf, err := containerd.Prepare(cfg.DataDir, cfg.Logger)
	if err != nil {
		return nil, err
	}
	conf.Socket, conf.NRISocket = cfg.ContainerdSocket, cfg.NRISocket
	if conf.SharedCNIConfDir = cfg.CNI.Conf; len(cfg.CNI.Bin) > 0 {
		conf.CNIBinDirs = append(conf.CNIBinDirs[:1], cfg.CNI.Bin...)
	}
	conf.KeepFree = cfg.Kubelet.Options.Eviction.KeepFree(cfg.DataDir, conf.Root)
	conf.HostPath = rootdir.New(cfg.DataDir, "").Real
	daemon, err := containerd.New(conf)
	if err != nil {
		return nil, err
	}
	return &Runtime{Runtime: daemon.Runtime(), Images: daemon.Images(), daemon: daemon, close: daemon.Close}, nil
}

// StartRuntime starts OpenRuntime in the background. The returned function waits for the result.
// opened is called with the time that it took.
func StartRuntime(cfg Config, opened func(took time.Duration)) func() (*Runtime, error) {
	open := sync.OnceValues(func() (*Runtime, error) {
		begin := time.Now()
		rt, err := OpenRuntime(cfg)
		if err == nil {
			opened(time.Since(begin))
		}
		return rt, err
	})
	go open() // Runtime.Close must be called even if the result is not needed
	return open
}

// Close stops using the runtime; containers keep running.
func (r *Runtime) Close() error { return r.close() }

// Node is one node.
type Node struct {
	cfg   Config
	deps  kubelet.Deps
	proxy *proxy.Proxy
	// policies and ingress do nothing until the cluster has objects for them.
	policies *netpol.Enforcer
	ingress  *ingress.Proxy
	// overlay carries traffic between nodes. network configures this node's pods.
	overlay *overlay.Overlay
	network *network
	// sourcesStale wakes publishSources.
	sourcesStale chan struct{}
	// proxyMetrics are for the node's API, metricsPorts for Prometheus.
	proxyMetrics []prometheus.Collector
	metricsPorts []*scrape.Port

	mu      sync.Mutex
	ips     []netip.Addr
	lease   time.Duration
	kubelet *kubelet.Kubelet // nil until the runtime has started
	// runtime is nil until it has started.
	runtime *Runtime
}

// New creates the node and its overlay and proxy; Run creates the kubelet. New sets the fields of
// deps that come from the runtime and the informers. The factory must not have started.
func New(cfg Config, deps kubelet.Deps, shared informers.Factory) (*Node, error) {
	factory := withLocalEndpoints(shared)
	deps.Resumed = factory.local.resumed
	deps.Pods, deps.Nodes, deps.Services = factory.Pods().Informer(), factory.Nodes().Informer(), factory.Services().Informer()
	deps.DefaultPod = func(p *corev1.Pod) { defaults.PodSpec(&p.Spec) }
	cfg.Kubelet.ReservedPorts, cfg.Proxy.ReservedPorts = cfg.ReservedPorts, cfg.ReservedPorts
	if cfg.Proxy.DisableServices {
		cfg.Kubelet.ReservedPorts = withoutProxyPort(cfg.ReservedPorts)
	}
	cfg.Proxy.Client = deps.Client
	n := &Node{cfg: cfg, deps: deps, ips: cfg.Kubelet.NodeIPs, lease: cfg.Kubelet.LeaseDuration, sourcesStale: make(chan struct{}, 1)}
	n.policies, n.ingress = n.newEnforcer(factory), n.newIngress(factory)
	err := n.makeOverlay(factory)
	if err != nil {
		return n, err
	}
	cfg.Proxy.Warn, cfg.Proxy.OwnPodNetwork = n.warn, cfg.RuntimeEndpoint == "" && !cfg.OtherPodNetwork
	n.proxy, err = proxy.New(cfg.Proxy, factory)
	if err == nil {
		n.makeMetricsPorts(factory.Services().Lister())
	}
	return n, err
}

// Collectors returns the metrics of the proxy, DNS and this process's API clients. The kubelet
// serves them with its own.
func (n *Node) Collectors() []prometheus.Collector {
	return append([]prometheus.Collector{apiclient.Metrics(), n.policies, n.ingress}, n.proxyMetrics...)
}

// newKubelet creates the kubelet for the runtime. imagesChanged signals that images of the embedded
// runtime were added or removed. The kubelet calls onReady once.
func (n *Node) newKubelet(rt *Runtime, imagesChanged <-chan struct{}, onReady func()) (*kubelet.Kubelet, error) {
	cfg, deps, in := n.cfg.Kubelet, n.deps, instance.Of(n.cfg.DataDir)
	deps.OnReady = onReady
	cfg.Cgroup = cgroup.Config{Name: filepath.Base(in.CgroupParent()), Own: in.OwnCgroup()}
	deps.Runtime, deps.Images, deps.Logger = policyRuntime{rt.Runtime, n.policies}, rt.Images, n.cfg.Logger
	deps.Collectors = n.Collectors()
	if cfg.Options.SeccompDefault && !containerd.Seccomp() {
		n.cfg.Logger.Warn("the kernel does not support seccomp, containers run without seccomp profiles")
		cfg.Options.SeccompDefault = false
	}
	deps.BackupProgram, deps.FenceProgram = programs.OnDemand(n.cfg.DataDir, programs.Backup), programs.OnDemand(n.cfg.DataDir, programs.Fence)
	deps.PermitDir = permit.Dir(in.RunDir())
	deps.ConnectLAN = func(ctx context.Context, pod *corev1.Pod, sandbox string, renew bool) (podlan.Result, error) {
		return n.connectLAN(ctx, rt, pod, sandbox, renew)
	}
	imported := &importer{Daemon: rt.daemon}
	if rt.daemon != nil {
		deps.ImagesChanged, deps.ImportedImages = imagesChanged, imported
		deps.SharedImages = rt.daemon.SharedImages()
		deps.SandboxDir = containerd.LayoutFor(n.cfg.DataDir).SandboxDir
		deps.SandboxImage, deps.EmbeddedRuntime = rt.daemon.SandboxImage(), true
	}
	deps.OnPodCIDRs = n.network.setBlocks
	if n.cfg.OtherPodNetwork {
		deps.OnPodCIDRs, deps.OtherPodNetwork = nil, true
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.runtime = rt
	cfg.NodeIPs, cfg.LeaseDuration = n.ips, n.lease
	var err error
	n.kubelet, err = kubelet.New(cfg, deps)
	imported.agent = n.kubelet
	return n.kubelet, err
}

// SetLeaseDuration changes how long the node is considered alive after a heartbeat.
func (n *Node) SetLeaseDuration(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lease = d
	if n.kubelet != nil {
		n.kubelet.SetLeaseDuration(d)
	}
}

// SetNodeIPs changes the node's addresses, and updates its status, its pods and its service rules.
func (n *Node) SetNodeIPs(ips []netip.Addr) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ips = ips
	if n.kubelet != nil {
		n.kubelet.SetNodeIPs(ips)
	}
	return n.proxy.SetNodeIPs(ips)
}

// DialAPI connects to the kubelet's API.
func (n *Node) DialAPI(ctx context.Context) (net.Conn, error) {
	n.mu.Lock()
	a := n.kubelet
	n.mu.Unlock()
	if a == nil {
		return nil, errors.New("the node is starting")
	}
	return a.DialAPI(ctx)
}

// ImagesSocket returns the path of the socket through which images are imported and listed.
func ImagesSocket(dataDir string) string {
	return filepath.Join(instance.Of(dataDir).RunDir(), "images.sock")
}

// Run runs the node until ctx is done. open returns the runtime, and may block until it has
// started; the caller closes it. ready is called once services and DNS work and this run has
// reported the node as Ready.
func (n *Node) Run(ctx context.Context, open func() (*Runtime, error), ready func()) error {
	group, ctx := errgroup.WithContext(ctx)
	var starting atomic.Int32
	starting.Store(3) // overlay, services, kubelet
	started := func() {
		if starting.Add(-1) == 0 {
			group.Go(func() error { ready(); return nil })
		}
	}
	group.Go(func() error { return userlimit.Run(ctx) })
	group.Go(func() error { n.ingress.Run(ctx); return nil })
	group.Go(func() error { n.publishSources(ctx); return nil })
	group.Go(func() error { return n.overlay.Run(ctx, started) })
	group.Go(func() error { return n.proxy.Run(ctx, started) })
	group.Go(func() error {
		rt, err := open()
		if err != nil || ctx.Err() != nil {
			return err
		}
		imagesChanged := make(chan struct{}, 1)
		a, err := n.newKubelet(rt, imagesChanged, started)
		if err != nil {
			return err
		}
		if err := n.switchNetwork(ctx, rt); err != nil {
			n.cfg.Logger.Warn("the previous pod network may have left something behind; a reboot removes that", "err", err)
		}
		if rt.hadNetwork() && !n.cfg.OtherPodNetwork {
			if err := n.reclaimNetwork(ctx, rt); err != nil {
				n.cfg.Logger.Warn("cannot release the addresses of removed pods", "err", err)
			}
		}
		group.Go(func() error { n.policies.Run(ctx, policyRuntime{rt.Runtime, n.policies}.sandboxes); return nil })
		group.Go(func() error { return a.Run(ctx) })
		if rt.daemon == nil {
			if !n.cfg.OtherPodNetwork {
				n.runExternal(ctx, rt.external)
			}
			return nil
		}
		if !n.cfg.OtherPodNetwork {
			group.Go(func() error { n.maintainAntiSpoofing(ctx); return nil })
		}
		return n.runDaemon(ctx, importer{rt.daemon, a}, imagesChanged)
	})
	return group.Wait()
}

// reclaimNetwork releases addresses, links and host ports that belong to no sandbox, for example
// because the CNI plugin was killed. No sandbox may be created meanwhile.
func (n *Node) reclaimNetwork(ctx context.Context, rt *Runtime) error {
	resp, err := rt.Runtime.ListPodSandbox(ctx, &runtimeapi.ListPodSandboxRequest{})
	if err != nil {
		return err
	}
	valid := make([]cni.Attachment, len(resp.Items))
	for i, s := range resp.Items {
		valid[i] = cni.Attachment{ContainerID: s.Id, IfName: containerd.PodLink}
	}
	cfg := n.cniConfig(nil, 0)
	if rt.daemon == nil {
		err = stopDisconnected(ctx, rt.Runtime, cfg)
	}
	return errors.Join(err, cfg.GC(valid), cfg.ReserveHostPorts())
}

// runDaemon serves and imports images of the embedded runtime until ctx is done or the runtime
// fails.
func (n *Node) runDaemon(ctx context.Context, d importer, imagesChanged chan<- struct{}) error {
	server, err := images.Listen(ImagesSocket(n.cfg.DataDir), d)
	if err != nil {
		return err
	}
	defer server.Close()
	watcher := images.NewDirImporter(n.cfg.DataDir, d, n.cfg.Logger)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return watcher.Run(ctx) })
	group.Go(func() error {
		return d.WatchImages(ctx, func() {
			chans.Notify(imagesChanged)
		})
	})
	group.Go(func() error {
		select {
		case err := <-d.Failed():
			return fmt.Errorf("the container runtime stopped: %w", err)
		case <-ctx.Done():
			return nil
		}
	})
	return group.Wait()
}

// RemoveCgroup removes the cgroup that a node may have made for its process. The node and its containers must have ended.
func RemoveCgroup(in instance.Instance) error { return cgroup.Helper{Name: in.OwnCgroup()}.Remove() }
