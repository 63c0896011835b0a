package reconcile

import (
	"cmp"
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
)

// Source triggers a controller on changes that an informer reports.
type Source struct {
	Informer cache.SharedIndexInformer
	// Keys calls enqueue for each key that is affected by the change. old is nil for an added
	// object, new for a deleted one. Keys runs on the informer's goroutine, which all controllers
	// share, and must not block.
	Keys func(old, new any, enqueue func(key string))
}

// For returns a Source that enqueues the key of each changed object.
func For(informer cache.SharedIndexInformer) Source {
	return Source{Informer: informer, Keys: func(old, new any, enqueue func(string)) {
		new = cmp.Or(new, old)
		if o, ok := new.(metav1.Object); ok {
			enqueue(Key(o))
		}
	}}
}

// ForOne is like For, but only for the object with this key.
func ForOne(informer cache.SharedIndexInformer, key string) Source {
	all := For(informer)
	return Source{Informer: informer, Keys: func(old, new any, enqueue func(string)) {
		all.Keys(old, new, func(k string) {
			if k == key {
				enqueue(k)
			}
		})
	}}
}

// Watch returns a typed Source. keys calls enqueue for each key that is affected by the change. old
// is nil for an added object, new for a deleted one.
func Watch[T any](informer cache.SharedIndexInformer, keys func(old, new *T, enqueue func(key string))) Source {
	return Source{Informer: informer, Keys: func(old, new any, enqueue func(string)) {
		o, _ := old.(*T)
		n, _ := new.(*T)
		if o != nil || n != nil {
			keys(o, n, enqueue)
		}
	}}
}

// Key returns the object's key: namespace/name, or only the name for a cluster-scoped object.
func Key(o metav1.Object) string {
	if ns := o.GetNamespace(); ns != "" {
		return ns + "/" + o.GetName()
	}
	return o.GetName()
}

// dispatcher adds a single event handler per informer, which all sources share, because each
// handler costs two goroutines and a buffer.
type dispatcher struct {
	// handlers is keyed by the informer's store, because factories return a new wrapper for each
	// request of the same informer.
	handlers map[cache.Indexer]*informerHandler
}

type informerHandler struct {
	informer cache.SharedIndexInformer
	sources  []func(old, new any)
	reg      cache.ResourceEventHandlerRegistration
}

func newDispatcher() *dispatcher { return &dispatcher{handlers: map[cache.Indexer]*informerHandler{}} }

func (d *dispatcher) handler(inf cache.SharedIndexInformer) *informerHandler {
	h := d.handlers[inf.GetIndexer()]
	if h == nil {
		h = &informerHandler{informer: inf}
		d.handlers[inf.GetIndexer()] = h
	}
	return h
}

func (d *dispatcher) add(s Source, enqueue func(string)) {
	h := d.handler(s.Informer)
	h.sources = append(h.sources, func(old, new any) { s.Keys(old, new, enqueue) })
}

// read registers an informer without a source.
func (d *dispatcher) read(inf cache.SharedIndexInformer) { d.handler(inf) }

func (d *dispatcher) register() error {
	for _, h := range d.handlers {
		if len(h.sources) == 0 {
			continue
		}
		reg, err := h.informer.AddEventHandler(h)
		if err != nil {
			return fmt.Errorf("add handler to informer: %w", err)
		}
		h.reg = reg
	}
	return nil
}

func (d *dispatcher) unregister() {
	for _, h := range d.handlers {
		if h.reg != nil {
			_ = h.informer.RemoveEventHandler(h.reg) // fails only if the handler is not registered
		}
	}
}

// waitForSync waits until the informers have synced and the handlers have processed the initial
// objects. It returns false if ctx is canceled before.
func (d *dispatcher) waitForSync(ctx context.Context, informers []cache.SharedIndexInformer) bool {
	for _, inf := range informers {
		done := inf.HasSyncedChecker().Done()
		if reg := d.handlers[inf.GetIndexer()].reg; reg != nil {
			done = reg.HasSyncedChecker().Done()
		}
		select {
		case <-done:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// OnAdd implements cache.ResourceEventHandler.
func (i *informerHandler) OnAdd(obj any, _ bool) { i.dispatch(nil, obj) }

// OnUpdate implements cache.ResourceEventHandler.
func (i *informerHandler) OnUpdate(old, new any) {
	o, ok1 := old.(metav1.Object)
	n, ok2 := new.(metav1.Object)
	if ok1 && ok2 && n.GetResourceVersion() != "" && o.GetResourceVersion() == n.GetResourceVersion() {
		return // nothing changed, only listed again
	}
	i.dispatch(old, new)
}

// OnDelete implements cache.ResourceEventHandler.
func (i *informerHandler) OnDelete(obj any) {
	old, _ := informers.Deleted[any](obj)
	i.dispatch(old, nil)
}

func (i *informerHandler) dispatch(old, new any) {
	for _, f := range i.sources {
		f(old, new)
	}
}
