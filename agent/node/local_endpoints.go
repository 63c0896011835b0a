package node

import (
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	discoveryinformers "k8s.io/client-go/informers/discovery/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
)

// localEndpoints is an informer of EndpointSlices in which this node's pods are ready as soon as they are back after a boot.
// The shutdown has withdrawn their endpoints, and without a server or a quorum, nothing would restore them. It corrects the
// results of ByIndex, with which the proxies and DNS find a Service's slices, and tells its handlers about that.
type localEndpoints struct {
	cache.SharedIndexInformer

	mu       sync.RWMutex
	ready    map[types.UID][]corev1.PodIP
	handlers []cache.ResourceEventHandler
}

// resumed implements kubelet.Deps.Resumed.
func (l *localEndpoints) resumed(uid types.UID, ips []corev1.PodIP) {
	l.mu.Lock()
	if l.ready[uid] = ips; len(ips) == 0 {
		delete(l.ready, uid)
	}
	handlers := l.handlers
	l.mu.Unlock()
	for _, o := range l.GetStore().List() {
		if slices.ContainsFunc(o.(*discoveryv1.EndpointSlice).Endpoints, func(e discoveryv1.Endpoint) bool { return isWithdrawn(e) && e.TargetRef.UID == uid }) {
			for _, h := range handlers {
				h.OnUpdate(o, o)
			}
		}
	}
}

func isWithdrawn(e discoveryv1.Endpoint) bool {
	return e.TargetRef != nil && len(e.Addresses) > 0 && !ptr.Deref(e.Conditions.Ready, true) && !ptr.Deref(e.Conditions.Terminating, false)
}

func (l *localEndpoints) correct(stored *discoveryv1.EndpointSlice) *discoveryv1.EndpointSlice {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.ready) == 0 || stored.Labels[discoveryv1.LabelManagedBy] != "endpointslice-controller.k8s.io" {
		return stored
	}
	slice := stored
	for i, e := range stored.Endpoints {
		if isWithdrawn(e) && slices.Contains(l.ready[e.TargetRef.UID], corev1.PodIP{IP: e.Addresses[0]}) {
			if slice == stored {
				slice = stored.DeepCopy()
			}
			slice.Endpoints[i].Conditions = discoveryv1.EndpointConditions{Ready: new(true), Serving: new(true)}
		}
	}
	return slice
}

// AddEventHandler needs a handler that is safe for concurrent use, also after its removal.
func (l *localEndpoints) AddEventHandler(h cache.ResourceEventHandler) (cache.ResourceEventHandlerRegistration, error) {
	l.mu.Lock()
	l.handlers = append(l.handlers, h)
	l.mu.Unlock()
	return l.SharedIndexInformer.AddEventHandler(h)
}

func (l *localEndpoints) GetIndexer() cache.Indexer {
	return localIndexer{l.SharedIndexInformer.GetIndexer(), l}
}

type localIndexer struct {
	cache.Indexer
	local *localEndpoints
}

func (x localIndexer) ByIndex(name, value string) ([]any, error) {
	found, err := x.Indexer.ByIndex(name, value)
	for i, o := range found {
		found[i] = x.local.correct(o.(*discoveryv1.EndpointSlice))
	}
	return found, err
}

// localFactory is a factory with localEndpoints.
type localFactory struct {
	informers.Factory
	discoveryinformers.EndpointSliceInformer
	local *localEndpoints
}

func withLocalEndpoints(f informers.Factory) localFactory {
	return localFactory{f, f.EndpointSlices(), &localEndpoints{SharedIndexInformer: f.EndpointSlices().Informer(), ready: map[types.UID][]corev1.PodIP{}}}
}

func (f localFactory) EndpointSlices() discoveryinformers.EndpointSliceInformer { return f }
func (f localFactory) Informer() cache.SharedIndexInformer                      { return f.local }
