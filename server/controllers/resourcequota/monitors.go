package resourcequota

import (
	"context"
	"fmt"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"

	"skiff/server/admission/quota"
	"skiff/server/controllers/reconcile"
)

// monitors queue a namespace when the objects that its quotas limit change. A resource is only
// watched while a quota limits it, and its objects are not kept.
type monitors struct {
	metadata metadata.Interface
	// started is closed when lifetime and enqueue are set.
	started  chan struct{}
	lifetime context.Context
	enqueue  reconcile.Enqueue
	watches  sync.WaitGroup

	mu         sync.Mutex
	byResource map[schema.GroupResource]*monitor
}

// monitor follows one resource.
type monitor struct {
	served
	// stop is nil if an informer that runs anyway reports the changes.
	stop       context.CancelFunc
	namespaces sets.Set[string]
}

func newMonitors(client metadata.Interface) *monitors {
	return &monitors{metadata: client, started: make(chan struct{}), byResource: map[schema.GroupResource]*monitor{}}
}

// run is the controller's Start.
func (m *monitors) run(ctx context.Context, enqueue reconcile.Enqueue) error {
	m.lifetime, m.enqueue = ctx, enqueue
	close(m.started)
	<-ctx.Done()
	m.mu.Lock() // no watch is added after this
	clear(m.byResource)
	m.mu.Unlock()
	m.watches.Wait()
	return nil
}

// await waits for run.
func (m *monitors) await(ctx context.Context) error {
	select {
	case <-m.started:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// enqueueAfter does nothing before run, because the first count of each namespace is still to come.
func (m *monitors) enqueueAfter(namespace string, delay time.Duration) {
	select {
	case <-m.started:
		m.enqueue(namespace, delay)
	default:
	}
}

// share returns the source that follows a resource of the core group through an informer.
func (m *monitors) share(r schema.GroupResource, informer cache.SharedIndexInformer) reconcile.Source {
	mon := &monitor{served: served{r.WithVersion("v1"), true}, namespaces: sets.New[string]()}
	m.byResource[r] = mon
	e := quota.For(r)
	return reconcile.Source{Informer: informer, Keys: func(old, new any, _ func(string)) {
		obj, ok := new.(metav1.Object)
		if !ok {
			if obj, ok = old.(metav1.Object); !ok {
				return
			}
		}
		switch namespace := obj.GetNamespace(); {
		case !m.has(mon, namespace):
		case old == nil:
			m.enqueueAfter(namespace, verifyDelay)
		case new == nil || e.Changed(new.(runtime.Object), old.(runtime.Object)):
			m.enqueueAfter(namespace, releaseDelay)
		}
	}}
}

func (m *monitors) has(mon *monitor, namespace string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return mon.namespaces.Has(namespace)
}

// watch makes all later changes of a resource queue the namespace. It returns nil if the resource is
// not served.
func (m *monitors) watch(ctx context.Context, namespace string, r schema.GroupResource, discovery *resolver) (*served, error) {
	m.mu.Lock()
	mon := m.byResource[r]
	if mon != nil {
		mon.namespaces.Insert(namespace)
	}
	m.mu.Unlock()
	if mon != nil {
		return &mon.served, nil
	}
	s, err := discovery.resolve(ctx, r)
	if s == nil {
		return nil, err
	}
	list, err := m.metadata.Resource(s.resource).List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		return nil, fmt.Errorf("watch %s: %w", r, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.lifetime.Err(); err != nil {
		return nil, err
	}
	if mon = m.byResource[r]; mon == nil { // another worker may have been faster
		watching, stop := context.WithCancel(m.lifetime)
		mon = &monitor{served: *s, stop: stop, namespaces: sets.New[string]()}
		m.byResource[r] = mon
		m.watches.Go(func() { m.follow(watching, mon, list.ResourceVersion) })
	}
	mon.namespaces.Insert(namespace)
	return &mon.served, nil
}

// follow runs one watch. When that ends, for whatever reason, the namespaces are counted again, which
// starts the next one if the resource still exists.
func (m *monitors) follow(ctx context.Context, mon *monitor, from string) {
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.remove(mon)
		for namespace := range mon.namespaces {
			m.enqueue(namespace, 2*releaseDelay)
		}
	}()
	w, err := m.metadata.Resource(mon.resource).Watch(ctx, metav1.ListOptions{ResourceVersion: from})
	if err != nil {
		return
	}
	defer w.Stop()
	for event := range w.ResultChan() {
		obj, ok := event.Object.(metav1.Object)
		if !ok {
			return // an error
		}
		m.notify(mon, event.Type, obj.GetNamespace())
	}
}

func (m *monitors) notify(mon *monitor, event watch.EventType, namespace string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case !mon.namespaced:
		for namespace := range mon.namespaces {
			m.enqueue(namespace, releaseDelay)
		}
	case !mon.namespaces.Has(namespace):
	case event == watch.Added:
		m.enqueue(namespace, verifyDelay)
	case event == watch.Deleted:
		m.enqueue(namespace, releaseDelay)
	}
}

// keep ends the namespace's interest in all other resources, and the watches that nobody needs.
func (m *monitors) keep(namespace string, resources sets.Set[schema.GroupResource]) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for r, mon := range m.byResource {
		if resources.Has(r) {
			continue
		}
		if mon.namespaces.Delete(namespace); len(mon.namespaces) == 0 && mon.stop != nil {
			m.remove(mon)
		}
	}
}

// remove stops a watch. The caller must hold the lock.
func (m *monitors) remove(mon *monitor) {
	mon.stop()
	if r := mon.resource.GroupResource(); m.byResource[r] == mon {
		delete(m.byResource, r)
	}
}
