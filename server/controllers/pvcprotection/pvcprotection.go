// Package pvcprotection delays the deletion of PersistentVolumeClaims until no pod uses them, and says
// in their condition Unused since when that is the case.
package pvcprotection

import (
	"context"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/volumes"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

const finalizer = "kubernetes.io/pvc-protection"

type reconciler struct {
	client       kubernetes.Interface
	claims, pods cache.Indexer
	clock        clock.PassiveClock
	unused       unusedSince
}

// New returns the controller. Its keys are those of claims, and the names of namespaces with claims that
// are being deleted: their pods are listed only once for all of these claims.
func New(client kubernetes.Interface, f informers.Factory, clk clock.PassiveClock) (reconcile.Controller, error) {
	claim, pod := f.PersistentVolumeClaims().Informer(), f.Pods().Informer()
	r := &reconciler{
		client: client, claims: claim.GetIndexer(), pods: pod.GetIndexer(), clock: clk,
		unused: unusedSince{times: map[string]time.Time{}},
	}
	return reconcile.Controller{
		Name: "persistentvolumeclaim-protection", Reconciler: r, Workers: 3,
		Sources: []reconcile.Source{reconcile.Watch(claim, r.onClaim), reconcile.Watch(pod, r.onPod)},
	}, pods.AddIndexers(pod)
}

func (r *reconciler) onClaim(_, new *corev1.PersistentVolumeClaim, enqueue func(string)) {
	switch {
	case new == nil:
	case reconcile.AwaitsFinalizer(new, finalizer):
		enqueue(new.Namespace)
	case new.DeletionTimestamp == nil:
		enqueue(reconcile.Key(new))
	}
}

// onPod queues the claims of a pod that starts or stops using them.
func (r *reconciler) onPod(old, new *corev1.Pod, enqueue func(string)) {
	if old != nil && new != nil && old.UID == new.UID && stage(old) == stage(new) {
		return
	}
	for _, p := range []*corev1.Pod{old, new} {
		if p == nil {
			continue
		}
		for name := range volumes.Claims(p) {
			obj, ok, _ := r.claims.GetByKey(p.Namespace + "/" + name)
			if ok {
				r.onClaim(nil, obj.(*corev1.PersistentVolumeClaim), enqueue)
			}
		}
	}
}

// stage returns the part of a pod's life that determines whether it uses its claims.
func stage(p *corev1.Pod) [3]bool {
	return [3]bool{p.Spec.NodeName != "", pods.IsTerminal(p), isShutDown(p)}
}

// isShutDown reports whether the node has finished with a deleted pod, which only a finalizer still
// keeps.
func isShutDown(p *corev1.Pod) bool {
	return p.DeletionTimestamp != nil && p.DeletionGracePeriodSeconds != nil && *p.DeletionGracePeriodSeconds == 0
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	if strings.Contains(key, "/") {
		return r.syncClaim(ctx, key)
	}
	return reconcile.Result{}, r.release(ctx, key)
}
