// Package garbagecollector deletes objects whose owners no longer exist and implements foreground
// and orphan deletion.
//
// # Design
//
// Upstream's garbage collector keeps a graph with the metadata of all objects. This one (graph)
// keeps only objects that have owner references or that are being deleted with a finalizer for
// their dependents, at about 300 bytes each.
//
// The graph is fed by the process's shared informers where they exist. For every other deletable
// resource that discovery finds, a monitor runs a metadata reflector without a cache. It costs a
// watch and its goroutines, about 30 KiB, and nothing per object. Unless it is aggregated, a resource
// is only watched from its first object on.
//
// Since the graph does not know all objects, the collector reads an owner that is not in a shared
// cache, and the dependent itself, from the API server before it deletes anything. Discovery is
// repeated when custom resources or aggregated APIs change, not periodically.
package garbagecollector

import (
	"context"
	"log/slog"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"
	"k8s.io/utils/lru"

	"skiff/internal/chans"
	"skiff/server/controllers/reconcile"
)

// Config contains the collector's dependencies.
type Config struct {
	Discovery discovery.DiscoveryInterfaceWithContext
	// DiscoveryChanged, if not nil, receives a value when an aggregated API server has other resources.
	DiscoveryChanged <-chan struct{}
	// Aggregated, if not nil, reports whether an aggregated API server serves a group version.
	Aggregated func(schema.GroupVersion) bool
	Metadata   metadata.Interface
	// Shared contains the process's shared informers by resource.
	Shared map[schema.GroupVersionResource]cache.SharedIndexInformer
	// Usage may be nil. Then all custom resources are monitored.
	Usage Usage
	// AwaitObject is as in reconcile.Config. If it is nil, all built-in resources are monitored.
	AwaitObject func(context.Context, schema.GroupResource) error
	Events      record.EventRecorder
	Clock       clock.PassiveClock
	Logger      *slog.Logger
}

// Usage knows which custom resources have no objects.
type Usage interface {
	// Poll returns how often a resource has got its first object, and a channel that is closed when
	// that may have changed for the resources that are served by now.
	Poll(ctx context.Context) (firsts int64, wake <-chan struct{})
	// Unused reports whether a resource had no objects up to the last Poll.
	Unused(schema.GroupResource) bool
}

// allUsed is the Usage if there is none.
type allUsed struct{}

func (allUsed) Poll(context.Context) (int64, <-chan struct{}) { return 0, nil }
func (allUsed) Unused(schema.GroupResource) bool              { return false }

// New returns the garbage collector. Its keys are object UIDs.
func New(cfg Config) reconcile.Controller {
	if cfg.Usage == nil {
		cfg.Usage = allUsed{}
	}
	if cfg.Aggregated == nil {
		cfg.Aggregated = func(schema.GroupVersion) bool { return false }
	}
	c := &collector{
		Config: cfg, graph: newGraph(), orphaned: lru.New(absentLimit), monitors: map[schema.GroupVersionResource]*monitor{},
		rediscover: make(chan struct{}, 1), used: make(chan struct{}, 1),
	}
	out := reconcile.Controller{Name: "garbage-collector", Reconciler: c, Workers: 10, Start: c.run}
	for gvr, inf := range cfg.Shared {
		out.Sources = append(out.Sources, reconcile.Source{Informer: inf, Keys: func(old, new any, enqueue func(string)) {
			o, _ := old.(metav1.Object)
			n, _ := new.(metav1.Object)
			c.changed(gvr, o, n, enqueue)
		}})
	}
	return out
}

type collector struct {
	Config
	graph *graph
	// orphaned has the last owners that were to leave their dependents, by identity, with the time.Time at which they did.
	orphaned *lru.Cache

	mu sync.Mutex
	// kinds maps the kinds of all served versions to their resources.
	kinds map[schema.GroupVersionKind]resource
	// resources contains the preferred version of each resource.
	resources map[schema.GroupVersionResource]resource
	monitors  map[schema.GroupVersionResource]*monitor
	// firsts is the result of Usage.Poll that the monitors are based on.
	firsts int64
	// rediscover receives a value if resources have changed, used if firsts is out of date.
	rediscover, used chan struct{}
}

// resource is a resource found by discovery.
type resource struct {
	gvr        schema.GroupVersionResource
	kind       schema.GroupVersionKind
	namespaced bool
}

// changed updates the graph after a change of an object.
func (c *collector) changed(gvr schema.GroupVersionResource, old, new metav1.Object, enqueue func(string)) {
	if old != nil && (new == nil || new.GetUID() != old.GetUID()) {
		c.graph.remove(identity{gvr.Group, old.GetUID()}, enqueue)
		old = nil
	}
	if new == nil || !reconcile.IsAddressable(new.GetNamespace(), new.GetName()) {
		return
	}
	if old == nil {
		for _, d := range c.graph.dependentsInOtherNamespaces(new) {
			c.reportInvalidNamespace(d, new)
			enqueue(string(d.uid))
		}
	}
	c.graph.put(gvr, new, enqueue)
}

// run discovers resources and monitors them until ctx is canceled.
func (c *collector) run(ctx context.Context, enqueue reconcile.Enqueue) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	soon, seen := true, int64(0)
	for {
		firsts, wake := c.Usage.Poll(ctx)
		if firsts != seen {
			soon, seen = true, firsts
			timer.Reset(0)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-wake:
		case <-c.used:
		case <-c.DiscoveryChanged:
			chans.Notify(c.rediscover)
		case <-c.rediscover:
			// Definitions come in large numbers. They must not postpone the discovery forever.
			if !soon {
				soon = true
				timer.Reset(time.Second)
			}
		case <-timer.C:
			soon = false
			if err := c.discover(ctx, &wg, enqueue, firsts); err != nil {
				c.Logger.Debug("some API groups could not be discovered, will retry", "err", err)
				timer.Reset(30 * time.Second)
			}
		}
	}
}
