package overlay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/flowcontrol"

	"skiff/internal/kube/informers"
)

// Config configures an Overlay.
type Config struct {
	NodeName string
	// Mode is the initial mode; SetMode changes it.
	Mode Mode
	// Link is the name of the overlay's link, at most 15 bytes.
	Link string
	// ClusterCIDRs are the ranges that contain the nodes' pod CIDRs, and ServiceCIDRs the service
	// ranges. Nodes have no addresses in them.
	ClusterCIDRs, ServiceCIDRs []netip.Prefix
	// MTU is the MTU of the pods' links; 0 means the largest that fits the uplink.
	MTU int
	// KeyFile holds this node's private WireGuard key. It is created if necessary.
	KeyFile string
	// PublishKey sets this node's KeyAnnotation.
	PublishKey func(ctx context.Context, key string) error
	// PublishMTU sets this node's MTUAnnotation, or removes it for 0. It may be nil.
	PublishMTU func(ctx context.Context, mtu int) error
	// OnMTU is called with the initial MTU of the pods' links, and whenever the MTU changes. It may
	// be nil.
	OnMTU func(int)
	// OnNarrower is called when the MTU of the node's uplink has shrunk. Open connections still have
	// the old segment size then, and hang if the network drops ICMP. It may be nil.
	OnNarrower func()
	// OnProblem is called with a one-line description of each new problem of the pod network.
	// Problems are also logged. It may be nil.
	OnProblem func(string)
	// OnNetworkChange is called after the box's links or addresses have changed, or a default route
	// outside of the main table. It may be nil.
	OnNetworkChange func()
	Logger          *slog.Logger
}

// Overlay connects the pods on this node to pods on other nodes.
type Overlay struct {
	cfg   Config
	nodes cache.SharedIndexInformer

	mu     sync.Mutex
	known  map[string]Node
	wanted Mode
	wake   chan struct{}
	// staleKey is set if the key file must be read again.
	staleKey atomic.Bool

	// These are used only by the loop:
	mode     Mode
	kernel   Kernel
	have     State // nil if unknown
	underlay Underlay
	// mtu is the MTU of the pods, and uplinkMTU that of the link with the node's address.
	mtu, uplinkMTU int
	problems       []string
	// logLimiter limits the rate of log messages, because other nodes can cause them at will.
	logLimiter flowcontrol.PassiveRateLimiter
	// publicKey is this node's public WireGuard key. published holds the endpoints of other nodes
	// as last set from their Node objects.
	publicKey string
	published map[Key]netip.AddrPort
}

// New returns an Overlay. nodes is an informer for all nodes, which the caller runs.
func New(cfg Config, nodes cache.SharedIndexInformer) (*Overlay, error) {
	if !slices.Contains(Modes, cfg.Mode) {
		return nil, fmt.Errorf("overlay: unknown mode %q, expected one of %s", cfg.Mode, ModeNames())
	}
	if cfg.Link == "" || len(cfg.Link) > 15 {
		return nil, fmt.Errorf("overlay: invalid link name %q, expected 1 to 15 bytes", cfg.Link)
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	return &Overlay{
		cfg: cfg, nodes: nodes, mode: cfg.Mode, wanted: cfg.Mode, known: map[string]Node{}, wake: make(chan struct{}, 1),
		logLimiter: flowcontrol.NewTokenBucketPassiveRateLimiter(logRate, logBurst),
	}, nil
}

// Failed attempts are retried with exponential backoff.
const (
	minRetry = time.Second
	maxRetry = time.Minute
	// eventsDelay is how long changes by other programs are collected before the tables are read
	// again, because changes come in bursts.
	eventsDelay = 100 * time.Millisecond
	// logRate is the maximum number of log messages per second, after a burst of logBurst.
	logRate, logBurst = 0.1, 30
)

// Run keeps the kernel's tables in sync with the nodes until ctx is done. It leaves them in place
// when it returns, so that pods stay connected while Skiff restarts. It calls ready after the first
// pass, even if that failed, because pods of this node can run.
func (o *Overlay) Run(ctx context.Context, ready func()) error {
	t, err := openKernelTables(o.cfg.Link)
	if err != nil {
		return err
	}
	defer t.close()
	o.kernel = t
	if o.mode == WireGuard {
		if err := o.openWireguard(); err != nil {
			return fmt.Errorf("overlay wireguard: %w", err)
		}
	}
	events, err := watchKernel(ctx, o.cfg.Link)
	if err != nil {
		return err
	}
	registration, err := o.nodes.AddEventHandler(o.handler())
	if err != nil {
		return fmt.Errorf("watch nodes: %w", err)
	}
	defer func() { _ = o.nodes.RemoveEventHandler(registration) }()
	if !cache.WaitFor(ctx, "", registration.HasSyncedChecker()) {
		return nil
	}
	return o.loop(ctx, events, ready)
}

func (o *Overlay) loop(ctx context.Context, events <-chan event, ready func()) error {
	retry := time.NewTimer(0)
	defer retry.Stop()
	var settled <-chan time.Time
	for delay := minRetry; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-o.wake:
		case <-retry.C:
		case e := <-events:
			if settled == nil && e.concerns(o.underlay) {
				settled = time.After(eventsDelay)
			}
			continue
		case <-settled:
			o.have, settled = nil, nil
			if o.cfg.OnNetworkChange != nil {
				o.cfg.OnNetworkChange()
			}
		}
		if err := o.sync(ctx); err != nil {
			o.have = nil
			retry.Reset(delay)
			delay = min(2*delay, maxRetry)
		} else {
			delay = minRetry
		}
		if ready != nil {
			ready()
			ready = nil
		}
	}
}

// sync applies the difference between the nodes and the kernel's tables. It reads the tables first
// if their state is unknown.
func (o *Overlay) sync(ctx context.Context) error {
	self, others := o.snapshot()
	unable := errors.Join(o.applyKey(), o.applyMode())
	if o.have == nil {
		have, underlay, err := o.kernel.Read()
		if err != nil {
			return o.report(nil, errors.Join(unable, err))
		}
		o.have, o.underlay = have, underlay
	}
	if o.mode != None && !self.isComplete() {
		return unable // not known yet, or removed; leave the tables as they are
	}
	o.noteUplink(self)
	var problems []string
	mtu, err := o.underlay.mtu(o.mode, self, o.cfg.MTU)
	if err != nil {
		problems = append(problems, err.Error())
	}
	if mtu != o.mtu && mtu > 0 {
		o.mtu = mtu
		if o.cfg.OnMTU != nil {
			o.cfg.OnMTU(mtu)
		}
	}
	p := planner{
		link: o.cfg.Link, mode: o.mode, self: self, others: others, underlay: o.underlay, mtu: max(mtu, MinMTU), publicKey: o.publicKey,
		clusterCIDRs: o.cfg.ClusterCIDRs, serviceCIDRs: o.cfg.ServiceCIDRs,
	}
	want, more := p.plan()
	o.keepRoamedEndpoints(want)
	err = errors.Join(unable, o.publish(ctx, self), reconcile(o.kernel, o.have, want), o.publishMTU(ctx, self))
	o.have = want
	if len(want) > 0 {
		for _, b := range self.PodCIDRs {
			err = errors.Join(err, o.kernel.EnableForwarding(b.Addr()))
		}
	}
	return o.report(append(problems, more...), err)
}

// report reports new problems, and returns err. Each problem, including the error, is reported only
// once, until it is solved.
func (o *Overlay) report(problems []string, err error) error {
	if err != nil {
		problems = append(problems, oneLine(err))
	}
	for _, p := range problems {
		if slices.Contains(o.problems, p) || !o.logLimiter.TryAccept() {
			continue
		}
		o.cfg.Logger.Error("the pod network has a problem", "overlay", o.mode, "err", p)
		if o.cfg.OnProblem != nil {
			o.cfg.OnProblem(p)
		}
	}
	if len(problems) == 0 && len(o.problems) > 0 && o.logLimiter.TryAccept() {
		o.cfg.Logger.Info("the pod network has recovered", "overlay", o.mode)
	}
	o.problems = problems
	return err
}

// oneLine returns the first line of an error: if something fails for one node, it usually fails for
// all.
func oneLine(err error) string {
	first, rest, more := strings.Cut(err.Error(), "\n")
	if more {
		return fmt.Sprintf("%s (and %d more)", first, strings.Count(rest, "\n")+1)
	}
	return first
}

// snapshot returns this node and all others.
func (o *Overlay) snapshot() (self Node, others []Node) {
	o.mu.Lock()
	defer o.mu.Unlock()
	self = o.known[o.cfg.NodeName]
	self.Name = o.cfg.NodeName
	for n := range maps.Values(o.known) {
		if n.Name != o.cfg.NodeName {
			others = append(others, n)
		}
	}
	return self, others
}

// handler returns an event handler that updates the known nodes. Most changes of a Node object,
// such as heartbeats, have no effect.
func (o *Overlay) handler() cache.ResourceEventHandler {
	take := func(obj any) {
		if n, ok := obj.(*corev1.Node); ok {
			o.updateNode(nodeOf(n).in(o.cfg.ClusterCIDRs))
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    take,
		UpdateFunc: func(_, obj any) { take(obj) },
		DeleteFunc: func(obj any) {
			if n, ok := informers.Deleted[*corev1.Node](obj); ok {
				o.updateNode(Node{Name: n.Name})
			}
		},
	}
}

// updateNode updates a node. For a deleted node, all fields except the name are empty.
func (o *Overlay) updateNode(n Node) {
	o.mu.Lock()
	had, ok := o.known[n.Name]
	if n.equal(Node{Name: n.Name}) {
		delete(o.known, n.Name)
	} else {
		o.known[n.Name] = n
	}
	o.mu.Unlock()
	if ok && had.equal(n) || !ok && n.equal(Node{Name: n.Name}) {
		return
	}
	o.trigger()
}
