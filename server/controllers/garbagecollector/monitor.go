package garbagecollector

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/internal/chans"
	"skiff/server/controllers/reconcile"
)

// monitor watches the metadata of one resource without caching it.
type monitor struct {
	c       *collector
	res     resource
	enqueue func(string)
	cancel  context.CancelFunc
	started time.Time // guarded by c.mu
	synced  atomic.Bool
	// listed is the size of the pages of the current list, if they come from an aggregated server.
	listed atomic.Int64
	warn   sync.Once
}

// Add implements cache.ReflectorStore.
func (m *monitor) Add(obj any) error { return m.Update(obj) }

// Update implements cache.ReflectorStore.
func (m *monitor) Update(obj any) error {
	o, ok := obj.(metav1.Object)
	if !ok {
		return fmt.Errorf("monitor %s: unexpected object type %T", m.res.gvr, obj)
	}
	m.rediscover()
	m.put(o)
	return nil
}

// Delete implements cache.ReflectorStore.
func (m *monitor) Delete(obj any) error {
	o, ok := obj.(metav1.Object)
	if !ok {
		return fmt.Errorf("monitor %s: unexpected object type %T", m.res.gvr, obj)
	}
	m.rediscover()
	m.c.changed(m.res.gvr, o, nil, m.enqueue)
	return nil
}

// Replace implements cache.ReflectorStore.
func (m *monitor) Replace(objs []any, _ string) error {
	have := make(map[types.UID]bool, len(objs))
	for _, obj := range objs {
		if o, ok := obj.(metav1.Object); ok {
			have[o.GetUID()] = true
			m.put(o)
		}
	}
	m.c.graph.replaced(m.res.gvr, func(r metav1.OwnerReference) bool {
		gv, err := schema.ParseGroupVersion(r.APIVersion)
		return err == nil && gv.Group == m.res.gvr.Group && r.Kind == m.res.kind.Kind
	}, have, m.enqueue)
	if len(objs) > 0 { // they may have changed since the last discovery
		m.rediscover()
	}
	m.synced.Store(true)
	return nil
}

// Resync implements cache.ReflectorStore.
func (m *monitor) Resync() error { return nil }

// rediscover triggers discovery if this monitor's resource defines other resources.
func (m *monitor) rediscover() {
	gr := m.res.gvr.GroupResource().String()
	if gr == "customresourcedefinitions.apiextensions.k8s.io" || gr == "apiservices.apiregistration.k8s.io" {
		chans.Notify(m.c.rediscover)
	}
}

// awaitObject returns at once, unless the resource is built in and has no objects. Most clusters never use half of these
// resources, and a watch takes several times as much memory as waiting for the first object.
func (m *monitor) awaitObject(ctx context.Context) {
	if m.c.AwaitObject == nil || m.isAggregated() || !scheme.Scheme.Recognizes(m.res.kind) {
		return
	}
	if page, err := m.c.Metadata.Resource(m.res.gvr).List(ctx, metav1.ListOptions{Limit: 1}); err != nil || len(page.Items) > 0 {
		return
	}
	m.synced.Store(true)
	_ = m.c.AwaitObject(ctx, m.res.gvr.GroupResource()) // it only fails if ctx ends
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	m.started = m.c.Clock.Now()
	m.synced.Store(false) // the object may be a dependent
}

func (m *monitor) run(ctx context.Context) {
	m.awaitObject(ctx)
	client := m.c.Metadata.Resource(m.res.gvr)
	lw := &cache.ListWatch{
		ListWithContextFunc: m.list,
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			return client.Watch(ctx, o)
		},
	}
	r := cache.NewReflectorWithOptions(lw, &metav1.PartialObjectMetadata{}, m, cache.ReflectorOptions{Name: "garbage-collector " + m.res.gvr.String()})
	// This is the reflector's own loop, except that it is no error if a resource goes away.
	backoff := wait.Backoff{Duration: 800 * time.Millisecond, Factor: 2, Jitter: 1, Cap: 30 * time.Second, Steps: math.MaxInt32}
	_ = backoff.DelayWithReset(clock.RealClock{}, 2*time.Minute).Until(ctx, true, true, func(ctx context.Context) (bool, error) {
		if err := r.ListAndWatchWithContext(ctx); apierrors.IsNotFound(err) {
			chans.Notify(m.c.rediscover)
		} else if err != nil && ctx.Err() == nil {
			cache.DefaultWatchErrorHandler(ctx, r, err)
		}
		return false, nil
	})
}

// ignoredResources are not collected, because they have many objects, which expire anyway.
var ignoredResources = map[schema.GroupResource]bool{
	{Resource: "events"}: true, {Group: "events.k8s.io", Resource: "events"}: true,
}

// discover starts a monitor for each resource that needs one, and stops the monitors of resources
// that are no longer served. firsts is the last result of Usage.Poll.
func (c *collector) discover(ctx context.Context, wg *sync.WaitGroup, enqueue reconcile.Enqueue, firsts int64) error {
	_, lists, err := c.Discovery.ServerGroupsAndResourcesWithContext(ctx)
	if len(lists) == 0 {
		return err
	}
	preferred, perr := c.Discovery.ServerPreferredResourcesWithContext(ctx)
	if err == nil {
		err = perr
	}
	kinds, resources := map[schema.GroupVersionKind]resource{}, c.collectable(preferred)
	each(lists, func(r resource, _ metav1.Verbs) { kinds[r.kind] = r })
	c.Usage.Poll(ctx) // for resources that were defined during the discovery
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil { // resources that could not be discovered may still exist
		failed, partial := discovery.GroupDiscoveryFailedErrorGroups(err)
		for k, r := range c.kinds {
			if _, ok := kinds[k]; !ok && (!partial || failed[k.GroupVersion()] != nil) {
				kinds[k] = r
			}
		}
		for g, r := range c.resources {
			if _, ok := resources[g]; !ok && (!partial || failed[g.GroupVersion()] != nil) {
				resources[g] = r
			}
		}
	}
	news := !maps.Equal(kinds, c.kinds)
	c.kinds, c.resources, c.firsts = kinds, resources, firsts
	c.updateMonitors(ctx, wg, enqueue)
	if news { // owners of previously unknown kinds may now be found
		c.graph.each(func(key string) { enqueue(key, 0) })
	}
	return err
}

// collectable returns the resources whose objects the collector looks after.
func (c *collector) collectable(lists []*metav1.APIResourceList) map[schema.GroupVersionResource]resource {
	var all []resource
	each(lists, func(r resource, verbs metav1.Verbs) {
		if slices.Contains(verbs, "delete") && slices.Contains(verbs, "list") && slices.Contains(verbs, "watch") && !ignoredResources[r.gvr.GroupResource()] {
			all = append(all, r)
		}
	})
	// The limit must leave out the same ones each time.
	slices.SortFunc(all, func(a, b resource) int { return strings.Compare(a.gvr.Resource, b.gvr.Resource) })
	resources, counts := map[schema.GroupVersionResource]resource{}, map[schema.GroupVersion]int{}
	for _, r := range all {
		gv := r.gvr.GroupVersion()
		if counts[gv]++; counts[gv] <= maxAggregatedResources || !c.Aggregated(gv) {
			resources[r.gvr] = r
		}
	}
	return resources
}

// updateMonitors makes the monitors match the resources. The caller holds c.mu.
func (c *collector) updateMonitors(ctx context.Context, wg *sync.WaitGroup, enqueue reconcile.Enqueue) {
	for gvr, m := range c.monitors {
		if _, ok := c.resources[gvr]; !ok {
			m.cancel()
			delete(c.monitors, gvr)
		}
	}
	for gvr, r := range c.resources {
		if c.Shared[gvr] != nil || c.monitors[gvr] != nil || c.Usage.Unused(gvr.GroupResource()) {
			continue
		}
		mctx, cancel := context.WithCancel(ctx)
		m := &monitor{c: c, res: r, cancel: cancel, started: c.Clock.Now(), enqueue: func(key string) { enqueue(key, 0) }}
		c.monitors[gvr] = m
		wg.Go(func() {
			defer cancel()
			m.run(mctx)
			if ctx.Err() == nil {
				c.graph.forget(gvr, m.enqueue)
			}
		})
	}
}

func each(lists []*metav1.APIResourceList, f func(resource, metav1.Verbs)) {
	for _, l := range lists {
		gv, err := schema.ParseGroupVersion(l.GroupVersion)
		if err != nil {
			continue
		}
		for _, r := range l.APIResources {
			if !strings.Contains(r.Name, "/") {
				f(resource{gvr: gv.WithResource(r.Name), kind: gv.WithKind(r.Kind), namespaced: r.Namespaced}, r.Verbs)
			}
		}
	}
}
