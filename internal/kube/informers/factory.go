package informers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/informers/internalinterfaces"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

type factory struct {
	client  kubernetes.Interface
	options Options

	mu        sync.Mutex
	informers map[reflect.Type]cache.SharedIndexInformer
	running   map[reflect.Type]cache.SharedIndexInformer
	started   context.Context // of the last call of Start
	closed    bool
	wg        sync.WaitGroup
}

// New returns a factory. Its informers only list again if a watch cannot be resumed.
func New(client kubernetes.Interface, o Options) Factory {
	f := &factory{
		client: client, options: o,
		informers: map[reflect.Type]cache.SharedIndexInformer{}, running: map[reflect.Type]cache.SharedIndexInformer{},
	}
	for _, own := range o.Informers {
		source{f}.InformerFor(own.Object, func(kubernetes.Interface, time.Duration) cache.SharedIndexInformer { return own.SharedIndexInformer })
	}
	return f
}

func (f *factory) transform(obj any) (any, error) {
	if m, err := meta.Accessor(obj); err == nil && len(m.GetManagedFields()) > 0 {
		m.SetManagedFields(nil)
	}
	if f.options.Transform == nil {
		return obj, nil
	}
	return f.options.Transform(obj)
}

func (f *factory) tweak(o *metav1.ListOptions) {
	o.FieldSelector, o.LabelSelector = f.options.FieldSelector, f.options.LabelSelector
}

func (f *factory) Start(ctx context.Context) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.started = ctx
	for typ, informer := range f.informers {
		if f.running[typ] == nil && !f.closed {
			f.running[typ] = informer
			f.wg.Go(func() { informer.RunWithContext(ctx) })
		}
	}
}

func (f *factory) Require(ctx context.Context) error {
	f.mu.Lock()
	started := f.started
	f.mu.Unlock()
	if started == nil {
		return errors.New("informers have not started")
	}
	f.Start(started)
	return f.WaitForCacheSync(ctx)
}

func (f *factory) Shutdown() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.wg.Wait()
}

func (f *factory) WaitForCacheSync(ctx context.Context) error {
	f.mu.Lock()
	running := maps.Clone(f.running)
	f.mu.Unlock()
	if len(running) == 0 {
		return errors.New("informers have not started")
	}
	var missing []string
	for typ, informer := range running {
		if !cache.WaitFor(ctx, "", informer.HasSyncedChecker()) {
			missing = append(missing, typ.Elem().String())
		}
	}
	if missing == nil {
		return nil
	}
	slices.Sort(missing)
	return fmt.Errorf("%d informers have not synced: %s", len(missing), strings.Join(missing, ", "))
}

// source is the factory for client-go's informers, an internalinterfaces.SharedInformerFactory.
type source struct{ *factory }

func (s source) Start(stop <-chan struct{}) { s.factory.Start(wait.ContextForChannel(stop)) }

// InformerName returns nil, because the informers have no metrics.
func (source) InformerName() *cache.InformerName { return nil }

func (s source) InformerFor(obj runtime.Object, create internalinterfaces.NewInformerFunc) cache.SharedIndexInformer {
	s.mu.Lock()
	defer s.mu.Unlock()
	typ := reflect.TypeOf(obj)
	informer, ok := s.informers[typ]
	if !ok {
		informer = create(s.client, 0)
		_ = informer.SetTransform(s.transform) // fails only once it has run
		s.informers[typ] = informer
	}
	return informer
}
