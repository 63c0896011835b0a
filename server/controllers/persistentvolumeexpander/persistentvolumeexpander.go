// Package persistentvolumeexpander tells users that the driver of a volume has to expand it. No type of
// volume can grow without a driver.
package persistentvolumeexpander

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// New returns the controller.
func New(f informers.Factory, events record.EventRecorder) reconcile.Controller {
	claims, volumes := f.PersistentVolumeClaims(), f.PersistentVolumes()
	return reconcile.Controller{
		Name: "persistentvolume-expander", Reconciler: &reconciler{events: events, claims: claims.Lister(), volumes: volumes.Lister()},
		Sources: []reconcile.Source{reconcile.Watch(claims.Informer(), func(old, new *corev1.PersistentVolumeClaim, enqueue func(string)) {
			if old != nil && new != nil && isLess(requested(old), requested(new)) {
				enqueue(reconcile.Key(new))
			}
		})},
		Reads: []cache.SharedIndexInformer{volumes.Informer()},
	}
}

func requested(c *corev1.PersistentVolumeClaim) resource.Quantity {
	return c.Spec.Resources.Requests[corev1.ResourceStorage]
}

func isLess(a, b resource.Quantity) bool { return a.Cmp(b) < 0 }

type reconciler struct {
	events  record.EventRecorder
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(_ context.Context, key string) (reconcile.Result, error) {
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	claim, err := r.claims.PersistentVolumeClaims(ns).Get(name)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	volume, err := r.volumes.Get(claim.Spec.VolumeName)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if volume.Spec.CSI != nil && volume.Spec.ClaimRef != nil && volume.Spec.ClaimRef.UID == claim.UID {
		r.events.Event(claim, corev1.EventTypeNormal, "ExternalExpanding", "waiting for an external controller to expand this PVC")
	}
	return reconcile.Result{}, nil
}
