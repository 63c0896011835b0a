package kubelet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/budget"
	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/datamover"
	"skiff/agent/kubelet/device"
	"skiff/agent/kubelet/dra"
	"skiff/agent/kubelet/eviction"
	"skiff/agent/kubelet/fence"
	"skiff/agent/kubelet/image"
	"skiff/agent/kubelet/localvolume"
	"skiff/agent/kubelet/logs"
	"skiff/agent/kubelet/objects"
	"skiff/agent/kubelet/pod"
	"skiff/agent/kubelet/podcertificate"
	"skiff/agent/kubelet/resourcemanager"
	"skiff/agent/kubelet/rootdir"
	"skiff/agent/kubelet/trustbundle"
	"skiff/agent/kubelet/userns"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/csi"
	"skiff/agent/kubelet/volume/iscsi"
	"skiff/agent/kubelet/volume/iscsi/initiator"
	"skiff/agent/kubelet/volume/nfs"
	"skiff/internal/host/memory"
	"skiff/internal/protocol/imageshare"
	"skiff/runtime/cri/instrumented"
)

// Kubelet runs the pods of one node.
type Kubelet struct {
	cfg            Config
	deps           Deps
	log            *slog.Logger
	runtimeMetrics *instrumented.Metrics
	events         *events
	// newBox is true if the data directory is new.
	newBox bool
	// limitPending is true until the memory of all pods together is limited.
	limitPending bool

	// State of the node.
	node       *nodeObject
	nodeStatus *nodeStatusManager
	nodeLease  *leaseController
	// nodeIPs are the node's current addresses. They are never nil or empty.
	nodeIPs   *atomic.Pointer[[]netip.Addr]
	resources *nodeResources
	runtime   *runtimeMonitor
	api       *apiServer

	// Managers of the node's pods. makeManagers creates those that need the runtime's name.
	cgroups      *cgroup.Manager
	users        *userns.Allocator
	imageManager *image.Manager
	// imagePeers gets images from other nodes, and imageHolder sends them.
	imagePeers   *imageshare.Client
	imageHolder  *imageshare.Holder
	objects      objects.Source
	trustBundles *trustbundle.Manager
	certificates *podcertificate.Manager
	volumes      *volume.Manager
	localVolumes *localvolume.Manager
	dataMover    *datamover.Server
	fence        *fence.Manager
	pods         *pod.Manager
	// resourceManager is nil if the node has none of its policies.
	resourceManager *resourcemanager.Manager
	// eviction and imageCollector free resources when they run out.
	eviction       *eviction.Manager
	imageCollector *image.Collector
	rotator        *logs.Rotator
	// rootDir and csi connect the kubelet to the plugins on the node.
	rootDir *rootdir.Dir
	csi     *csi.Plugin
	devices *device.Manager
	claims  *dra.Manager
	iscsi   *iscsi.Driver
	// iscsiSessions are the node's sessions with iSCSI targets.
	iscsiSessions *initiator.Initiator
}

// New checks the configuration and prepares the node's directories and cgroups. It does not connect
// to the runtime or the API server yet.
func New(cfg Config, deps Deps) (*Kubelet, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	if deps.Client == nil || deps.Runtime == nil || deps.Images == nil {
		return nil, errors.New("kubelet: Client, Runtime and Images are required")
	}
	deps.Logger = cmp.Or(deps.Logger, slog.New(slog.DiscardHandler))
	metrics := instrumented.New()
	deps.Runtime, deps.Images = metrics.Runtime(deps.Runtime), metrics.Images(deps.Images)
	k := &Kubelet{cfg: cfg, deps: deps, log: deps.Logger, runtimeMetrics: metrics, nodeIPs: new(atomic.Pointer[[]netip.Addr]), api: &apiServer{}}
	k.nodeIPs.Store(&cfg.NodeIPs)
	_, err = os.Stat(k.podsDir())
	k.newBox = errors.Is(err, fs.ErrNotExist)
	for _, dir := range []string{k.podsDir(), cfg.logDir(), cfg.logLinkDir(), cfg.staticPodDir()} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, fmt.Errorf("kubelet: %w", err)
		}
	}
	// This comes first, because the limits would apply to the pods that run already.
	if err := cfg.Options.CheckReserved(cfg.DataDir); err != nil {
		return nil, err
	}
	machine, err := readMachineInfo()
	if err != nil {
		return nil, fmt.Errorf("kubelet: inspect the machine: %w", err)
	}
	k.resources = &nodeResources{machine: machine, maxPods: cfg.Options.MaxPods, unenforced: cfg.Options.NoAllocatableLimit, eviction: cfg.Options.Eviction, dir: cfg.DataDir}
	unreserved := k.resources.allocatable() // without huge pages and the eviction threshold
	k.resources.reserved = cfg.reservation(unreserved.Memory().Value())
	if k.users, err = userns.New(k.podsDir()); err != nil {
		return nil, fmt.Errorf("kubelet: %w", err)
	}
	if err := errors.Join(k.makeCgroups(), k.makeResourceManager()); err != nil {
		return nil, err
	}
	if err := container.PruneLogLinks(cfg.logLinkDir()); err != nil {
		k.log.Warn("cannot remove links to deleted logs", "err", err)
	}
	k.events = newEvents(cfg, deps)
	k.imagePeers = &imageshare.Client{Node: cfg.NodeName, Transport: deps.ImageRelay}
	k.imageManager = image.New(deps.Images, k.events.recorder, image.Config{
		Verification: cfg.Options.ImageVerification, RecordFile: image.RecordFile(cfg.DataDir),
		Providers: cfg.Options.CredentialProviders, Peers: k.imagePeers, Fallback: deps.ImageFallback, Log: k.log,
	})
	k.imageHolder = &imageshare.Holder{Store: deps.SharedImages, Access: k.imageManager.Access}
	k.makeNode()
	return k, nil
}

// makeNode creates the components that maintain the Node object and its lease.
func (k *Kubelet) makeNode() {
	server := serverState{offline: k.deps.Offline, log: k.log.With("node", k.cfg.NodeName)}
	k.node = &nodeObject{name: k.cfg.NodeName, events: k.events, log: k.log}
	k.runtime = newRuntimeMonitor(k.deps.Runtime, k.log)
	k.nodeStatus = &nodeStatusManager{
		cfg: k.cfg, deps: k.deps, log: k.log, server: server, events: k.events, trigger: make(chan struct{}, 1),
		node: k.node, ips: k.nodeIPs, resources: k.resources, runtime: k.runtime,
		images:   &nodeImages{images: k.deps.Images, manager: k.imageManager},
		podCIDRs: podCIDRs{apply: k.deps.OnPodCIDRs},
		// Pod statuses include the node's addresses.
		ipsChanged:   func() { k.pods.Resync() },
		volumesInUse: k.volumesInUse,
		addDevices:   k.addDevices,
		newBox:       k.newBox,
	}
	k.runtime.changed = k.nodeStatus.syncSoon
	k.nodeLease = newLeaseController(k.deps, server, k.node, k.cfg.LeaseDuration)
}

// podsDir returns the directory that contains a directory per pod.
func (k *Kubelet) podsDir() string { return filepath.Join(k.cfg.DataDir, "pods") }

// Run runs the kubelet until ctx is canceled or a fatal error occurs, and waits for all its
// goroutines. Containers keep running.
func (k *Kubelet) Run(ctx context.Context) error {
	if err := k.runtime.waitForRuntime(ctx); err != nil {
		return nil // ctx was canceled
	}
	k.makeManagers()
	k.makeEviction()
	undoMakeShared, err := volume.MakeShared(k.podsDir())
	if err != nil {
		k.log.Warn("mount propagation between pods and this node is not available", "err", err)
	}
	defer func() {
		if err := undoMakeShared(); err != nil {
			k.log.Warn("cannot remove the bind mount of the pods directory", "err", err)
		}
	}()
	defer func() {
		if err := k.rootDir.Close(); err != nil {
			k.log.Warn("cannot remove the mounts for plugins", "err", err)
		}
	}()
	g, ctx := errgroup.WithContext(ctx)
	k.events.start()
	defer k.events.stop()
	k.events.node(corev1.EventTypeNormal, "Starting", "Starting kubelet.")
	k.enforceNodeAllocatable()
	k.enforceReserved()
	k.checkSwap()
	k.eviction.Observe(ctx)
	defer k.cfg.Options.Shutdown.Attach(k)()
	for _, run := range []func(context.Context) error{
		k.pods.Run, k.nodeStatus.run, k.nodeLease.run, k.watchPods, k.resyncOnRecovery, k.rotator.Run, k.runPlugins, k.runDevices, k.eviction.Run, k.imageCollector.Run,
		k.localVolumes.Run, k.fence.Run, k.guardMemory,
	} {
		g.Go(func() error { return ignoreCanceled(ctx, run(ctx)) })
	}
	if k.resourceManager != nil {
		g.Go(func() error { return ignoreCanceled(ctx, k.resourceManager.Run(ctx)) })
	}
	if k.deps.Certificate != nil && k.cfg.Port > 0 {
		g.Go(func() error { return ignoreCanceled(ctx, k.api.run(ctx, k.cfg, k.apiConfig(), k.events)) })
	}
	err = g.Wait()
	k.localVolumes.Close()
	k.iscsiSessions.Close()
	k.objects.Close()
	k.trustBundles.Close()
	k.certificates.Close()
	return err
}

// ignoreCanceled returns nil instead of err if ctx was canceled.
func ignoreCanceled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// makeManagers creates the pod manager and its dependencies, once the runtime's name is known.
func (k *Kubelet) makeManagers() {
	k.objects = objects.NewWatched(k.deps.Client, k.deps.Offline, k.log)
	recorder := k.events.recorder
	node := &container.Node{
		Name: k.cfg.NodeName, IPs: k.NodeIPs, ClusterDNS: k.cfg.ClusterDNS, ClusterDomain: k.cfg.ClusterDomain,
		ResolvConf: "/etc/resolv.conf", ResolvedConf: "/run/systemd/resolve/resolv.conf", HostsFile: "/etc/hosts", LogDir: k.cfg.logDir(), LogLinkDir: k.cfg.logLinkDir(), PodsDir: k.podsDir(),
		MemoryCapacity: k.resources.machine.memory, SwapCapacity: k.resources.machine.swap, SwapBehavior: k.cfg.Options.SwapBehavior, Allocatable: k.resources.allocatable, EnforceCPULimits: !k.cfg.Options.NoCPULimits, SeccompDefault: k.cfg.Options.SeccompDefault,
		Cgroups: k.cgroups, Users: k.users, Objects: k.objects, Services: k.services, Budget: budget.New(memory.Total()), Log: k.log,
		Warn: func(p *corev1.Pod, reason, message string) {
			recorder.Event(container.PodRef(p), corev1.EventTypeWarning, reason, message)
		},
	}
	if path := k.cfg.Options.ResolvConf; path != "" {
		node.ResolvConf, node.ResolvedConf = path, ""
	}
	tokens, claims, classes := volume.ClientTokens(k.deps.Client), volume.ClientClaims(k.deps.Client), pod.ClientRuntimeClasses(k.deps.Client)
	if offline := k.deps.Offline; offline != nil {
		tokens, claims, classes = offline.Tokens(tokens), offline.Claims(claims), offline.RuntimeClasses(classes)
	}
	k.makePlugins(tokens)
	node.RootDir, node.BehindLink = rootdir.In(k.cfg.DataDir), k.rootDir.Behind
	changed := func(uid types.UID) { k.pods.ConfigChanged(uid) }
	k.trustBundles = trustbundle.New(k.deps.Client, changed)
	k.certificates = podcertificate.New(podcertificate.Config{Client: k.deps.Client, Node: k.node.get, Changed: changed, Warn: node.Warn, Log: k.log})
	k.localVolumes = localvolume.New(localvolume.Config{
		Options: k.cfg.Volumes, DataDir: k.cfg.DataDir, Node: k.cfg.NodeName, Log: k.log,
		InUse:        func(path string) bool { return k.volumes.InUse(path) },
		DiskPressure: func() bool { return slices.Contains(k.eviction.Conditions(), corev1.NodeDiskPressure) },
		Warn: func(reason, message string) {
			k.log.Warn(message, "reason", reason)
			k.events.node(corev1.EventTypeWarning, reason, message)
		},
	})
	k.makeDataMover()
	k.volumes = volume.New(volume.Config{
		PodsDir: k.podsDir(), Objects: k.objects, Tokens: tokens, Claims: claims, HostPath: k.rootDir.Locate,
		Mounter: volume.HostMounter{}, Node: node, Log: k.log, TrustBundles: k.trustBundles, PodCertificates: k.certificates,
		Drivers: []volume.Driver{nfs.New(), k.iscsi, k.csi}, NodeLabels: k.node.labels, LocalVolume: k.localVolumes.Locate, CheckLocalVolume: k.localVolumes.CheckHeld,
		AdmitLocalVolume: k.fence.Admit, Use: k.useVolume, Exposed: k.localVolumes.Exposed,
	})
	k.rotator = logs.NewRotator(logs.RotatorConfig{
		MaxSize: k.cfg.Options.LogMaxSize, MaxFiles: k.cfg.Options.LogMaxFiles, Runtime: k.deps.Runtime, Log: k.log,
		Each: func(fn func(id, path string)) {
			k.pods.Containers(func(_ *corev1.Pod, _ string, c pod.Container) { fn(c.ID, c.LogPath) })
		},
	})
	k.pods = pod.NewManager(k.withResourceManager(pod.Config{
		Client: k.deps.Client, Runtime: k.deps.Runtime, RuntimeName: k.runtime.name, Images: k.imageManager, Node: node, Volumes: k.volumes,
		RuntimeClasses: classes, Objects: k.objects, Cgroups: k.cgroups, Devices: k.devices, Events: recorder, GetNode: k.node.get,
		AllowedUnsafeSysctls: k.cfg.Options.AllowedUnsafeSysctls, ReservedPorts: k.cfg.ReservedPorts,
		Features: k.runtime.features, NetworkReady: k.runtime.networkReady, Started: k.rotator.Started, SandboxDir: k.deps.SandboxDir, Log: k.log,
		Claims: k.claims, CanStart: canStart, Resumed: k.deps.Resumed, WasFrozen: k.dataMover.WasFrozen, ConnectLAN: k.deps.ConnectLAN,
		EmbeddedRuntime: k.deps.EmbeddedRuntime,
		EventsEnded:     k.runtime.check, Tracer: k.cfg.Traces.Tracer("kubelet", k.cfg.NodeName),
		Fenced:   func(uid types.UID) error { return k.fence.Check(uid, "") },
		Pressure: func(p *corev1.Pod) string { return k.eviction.Admit(p) },
	}))
	k.nodeStatus.recovered = k.pods.ServerRecovered
}

// NodeIPs returns the node's addresses.
func (k *Kubelet) NodeIPs() []netip.Addr { return *k.nodeIPs.Load() }

// SetNodeIPs changes the node's addresses. There must be at least one. The statuses of the node and
// its pods are updated.
func (k *Kubelet) SetNodeIPs(ips []netip.Addr) {
	k.nodeIPs.Store(&ips)
	k.nodeStatus.syncSoon()
}
