package controllerref

import (
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	"skiff/server/controllers/reconcile"
)

// Owns returns a Source that enqueues the owners of changed objects, both before and after the
// change. For an object without a controller, it calls orphan, which enqueues the owners that could
// adopt the object. orphan is nil if the kind adopts nothing.
func Owns[T any, P interface {
	*T
	metav1.Object
}](informer cache.SharedIndexInformer, kind schema.GroupVersionKind, orphan func(obj P, enqueue func(string))) reconcile.Source {
	return reconcile.Watch(informer, func(old, new *T, enqueue func(string)) {
		var was, is string
		var owned bool
		if old != nil {
			if was, owned = ControllerKey(P(old), kind); owned {
				enqueue(was)
			}
		}
		if new == nil {
			return
		}
		if is, owned = ControllerKey(P(new), kind); owned {
			if is != was {
				enqueue(is)
			}
			return
		}
		if orphan == nil || metav1.GetControllerOfNoCopy(P(new)) != nil || P(new).GetDeletionTimestamp() != nil {
			return
		}
		if old == nil || was != "" || !maps.Equal(P(old).GetLabels(), P(new).GetLabels()) || metav1.GetControllerOfNoCopy(P(old)) != nil {
			orphan(P(new), enqueue)
		}
	})
}

// EnqueueMatching enqueues the owners in obj's namespace whose selector matches obj.
func EnqueueMatching[T metav1.Object](ix cache.Indexer, obj metav1.Object, selector func(T) *metav1.LabelSelector, enqueue func(string)) {
	owners, err := ix.ByIndex(cache.NamespaceIndex, obj.GetNamespace())
	if err != nil {
		return
	}
	for _, o := range owners {
		owner, ok := o.(T)
		if !ok {
			continue
		}
		s, err := metav1.LabelSelectorAsSelector(selector(owner))
		if err == nil && !s.Empty() && s.Matches(labels.Set(obj.GetLabels())) {
			enqueue(reconcile.Key(owner))
		}
	}
}
