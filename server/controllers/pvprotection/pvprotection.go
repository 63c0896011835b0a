// Package pvprotection delays the deletion of PersistentVolumes until they are no longer bound to a
// claim.
package pvprotection

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

const finalizer = "kubernetes.io/pv-protection"

// New returns the controller. Its keys are the names of volumes.
func New(client kubernetes.Interface, f informers.Factory) reconcile.Controller {
	volumes := f.PersistentVolumes()
	return reconcile.Controller{
		Name: "persistentvolume-protection", Reconciler: &reconciler{client, volumes.Lister()},
		Sources: []reconcile.Source{reconcile.Watch(volumes.Informer(), func(_, new *corev1.PersistentVolume, enqueue func(string)) {
			if new != nil && (reconcile.NeedsFinalizer(new, finalizer) || reconcile.AwaitsFinalizer(new, finalizer)) {
				enqueue(new.Name)
			}
		})},
	}
}

type reconciler struct {
	client  kubernetes.Interface
	volumes corelisters.PersistentVolumeLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	v, err := r.volumes.Get(key)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	free := reconcile.AwaitsFinalizer(v, finalizer) && v.Status.Phase != corev1.VolumeBound
	if !free && !reconcile.NeedsFinalizer(v, finalizer) {
		return reconcile.Result{}, nil
	}
	v = v.DeepCopy()
	reconcile.ToggleFinalizer(v, finalizer)
	_, err = r.client.CoreV1().PersistentVolumes().Update(ctx, v, metav1.UpdateOptions{})
	return reconcile.Result{}, reconcile.IgnoreNotFound(err)
}
