package offline

import (
	"context"
	"errors"
	"io"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
)

var getOptions = metav1.GetOptions{}

// Factory returns the node's informers: for its own pods, for all nodes, services, endpoint slices
// and namespaces, and for the ConfigMap with which users configure DNS. Their objects are saved,
// and loaded from disk if the server does not answer at the start. Informers of other kinds are not
// saved. Factory must be called only once.
func (s *Store) Factory(c kubernetes.Interface, nodeName string) informers.Factory {
	s.client, s.node = c, nodeName
	if err := s.adopt(nodeName); err != nil {
		s.log.Warn("cannot use the offline store", "file", s.file.path, "err", err)
	}
	o := informers.Options{Transform: dropUnused(nodeName)}
	for _, k := range kinds {
		own := s.informer(k, newListWatch(s, k, k.source(c, nodeName), c))
		o.Informers = append(o.Informers, informers.Informer{Object: k.object(), SharedIndexInformer: own})
	}
	return informers.New(c, o)
}

// dropUnused returns a transform that drops the fields of other nodes that are not used on this
// node.
func dropUnused(self string) cache.TransformFunc {
	return func(obj any) (any, error) {
		if n, ok := obj.(*corev1.Node); ok && n.Name != self {
			n.Status.Images, n.Status.VolumesInUse, n.Status.VolumesAttached = nil, nil, nil
		}
		return obj, nil
	}
}

// informer creates an informer that can start from disk and saves its objects there.
func (s *Store) informer(k *kind, lw *listWatch) cache.SharedIndexInformer {
	informer := cache.NewSharedIndexInformerWithOptions(lw, k.object(), cache.SharedIndexInformerOptions{
		Indexers: cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc},
	})
	lw.synced = informer.HasSynced
	f := &persister{store: s, kind: k, indexer: informer.GetIndexer()}
	// Both calls fail only after the informer has started.
	if err := informer.SetWatchErrorHandlerWithContext(s.watchError(k)); err != nil {
		s.log.Error("cannot handle errors of a watch", "resource", string(k.bucket), "err", err)
	}
	reg, err := informer.AddEventHandler(f)
	if err != nil {
		s.log.Error("cannot save objects to the offline store", "resource", string(k.bucket), "err", err)
		return informer
	}
	s.mu.Lock()
	s.persisters[k] = f
	s.mu.Unlock()
	s.wg.Go(func() {
		select {
		case <-reg.HasSyncedChecker().Done():
			f.removeStale()
		case <-s.ctx.Done():
		}
	})
	return informer
}

// watchError returns an error handler that logs, at a limited rate, when the server refuses a
// request. This is the only place that logs that the node's certificate is rejected; the server's
// message says what to do. The serverMonitor logs when the server does not answer. Watches that end
// are normal, and not logged.
func (s *Store) watchError(k *kind) cache.WatchErrorHandlerWithContext {
	return func(_ context.Context, _ *cache.Reflector, err error) {
		if errors.Is(err, io.EOF) || apierrors.IsResourceExpired(err) || apierrors.IsGone(err) || !answered(err) {
			return
		}
		if apierrors.IsUnauthorized(err) {
			s.unauthorized.Do(func() {
				s.log.Warn("the API server no longer accepts this node's certificate; its containers keep running, but nothing new is started", "err", err)
			})
			return
		}
		s.refused.Do(func() {
			s.log.Warn("the API server forbids this node to read objects that it needs", "resource", string(k.bucket), "err", err)
		})
	}
}

// persister is an event handler that saves an informer's objects.
type persister struct {
	store   *Store
	kind    *kind
	indexer cache.Indexer
}

// OnAdd implements cache.ResourceEventHandler.
func (p *persister) OnAdd(obj any, _ bool) { p.put(obj, p.kind.urgent != nil) }

// OnUpdate implements cache.ResourceEventHandler.
func (p *persister) OnUpdate(before, obj any) {
	old, ok := before.(object)
	now, both := obj.(object)
	p.put(obj, p.kind.urgent != nil && ok && both && p.kind.urgent(old, now))
}

// OnDelete implements cache.ResourceEventHandler.
func (p *persister) OnDelete(obj any) {
	p.put(obj, p.kind.urgent != nil)
	p.prune()
}

// prune removes saved objects that only deleted pods referred to.
func (p *persister) prune() {
	if p.kind.bucket == bucketPod {
		p.store.prune(p.indexer)
	}
}

func (p *persister) put(obj any, urgent bool) {
	key, err := cache.DeletionHandlingMetaNamespaceKeyFunc(obj)
	if err != nil {
		return // not an API object
	}
	wait := lazily
	if urgent {
		wait = promptly
	}
	p.putKey(key, wait)
}

func (p *persister) putKey(key string, wait time.Duration) {
	p.store.put(slot{p.kind.bucket, key}, wait, func() ([]byte, error) { return p.encode(key) })
}

// encode encodes the current version of the object in the informer's store.
func (p *persister) encode(key string) ([]byte, error) {
	obj, ok, err := p.indexer.GetByKey(key)
	if err != nil || !ok {
		return nil, err
	}
	o := obj.(object)
	if p.kind.trim != nil {
		o = p.kind.trim(o)
	}
	return o.Marshal()
}

// removeStale is called once the informer has synced. It removes deleted objects from the disk, and
// marks the saved ones as complete.
func (p *persister) removeStale() {
	keys, err := p.store.file.keys(p.kind.bucket)
	if err != nil {
		p.store.log.Warn("cannot read the offline store", "resource", string(p.kind.bucket), "err", err)
	}
	for _, key := range keys {
		if _, ok, err := p.indexer.GetByKey(key); err == nil && !ok {
			p.putKey(key, lazily)
		}
	}
	p.prune()
	p.markComplete()
}

// markComplete records on disk that all objects of the kind are saved.
func (p *persister) markComplete() {
	wait := lazily
	if p.kind.urgent != nil {
		wait = promptly
	}
	p.store.put(completeSlot(p.kind), wait, func() ([]byte, error) { return []byte("yes"), nil })
}

// saveAll schedules all objects to be written.
func (p *persister) saveAll() {
	for _, key := range p.indexer.ListKeys() {
		p.putKey(key, promptly)
	}
	p.markComplete()
}
