// Package services contains common code for controllers that publish endpoints. It finds the
// services that select a pod, creates services that the cluster itself needs, and maintains
// EndpointSlices that are not based on pods.
package services

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// ForPods returns a Source that enqueues the services whose endpoints may be affected by a change
// of a pod.
func ForPods(podInformer, serviceInformer cache.SharedIndexInformer) reconcile.Source {
	ix := serviceInformer.GetIndexer()
	return reconcile.Watch(podInformer, func(old, new *corev1.Pod, enqueue func(string)) {
		if old != nil && new != nil && !endpointsChanged(old, new) {
			return
		}
		for _, p := range []*corev1.Pod{old, new} {
			if p != nil && (len(p.Status.PodIPs) > 0 || old != nil) {
				enqueueSelecting(ix, p, enqueue)
			}
			if old != nil && new != nil && maps.Equal(old.Labels, new.Labels) {
				return // both match the same services
			}
		}
	})
}

// endpointsChanged reports whether the difference between two versions of a pod affects endpoints.
func endpointsChanged(old, new *corev1.Pod) bool {
	return (old.DeletionTimestamp == nil) != (new.DeletionTimestamp == nil) ||
		pods.IsReady(old) != pods.IsReady(new) || pods.IsTerminal(old) != pods.IsTerminal(new) ||
		!slices.Equal(old.Status.PodIPs, new.Status.PodIPs) || !maps.Equal(old.Labels, new.Labels) ||
		old.Spec.Hostname != new.Spec.Hostname || old.Spec.Subdomain != new.Spec.Subdomain
}

func enqueueSelecting(ix cache.Indexer, pod *corev1.Pod, enqueue func(string)) {
	objs, err := ix.ByIndex(cache.NamespaceIndex, pod.Namespace)
	if err != nil {
		return
	}
	for _, o := range objs {
		if s, ok := o.(*corev1.Service); ok && len(s.Spec.Selector) > 0 && selects(s.Spec.Selector, pod.Labels) {
			enqueue(reconcile.Key(s))
		}
	}
}

func selects(selector, labels map[string]string) bool {
	for k, v := range selector {
		if have, ok := labels[k]; !ok || have != v {
			return false
		}
	}
	return true
}
