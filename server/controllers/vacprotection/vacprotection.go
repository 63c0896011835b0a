// Package vacprotection delays the deletion of VolumeAttributesClasses until no volume and no claim
// refers to them.
package vacprotection

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

const finalizer = "kubernetes.io/vac-protection"

// New returns the controller. Its keys are the names of classes.
func New(client kubernetes.Interface, f informers.Factory) reconcile.Controller {
	classes, volumes, claims := f.VolumeAttributesClasses(), f.PersistentVolumes(), f.PersistentVolumeClaims()
	return reconcile.Controller{
		Name:       "volumeattributesclass-protection",
		Reconciler: &reconciler{client: client, classes: classes.Lister(), volumes: volumes.Lister(), claims: claims.Lister()},
		Sources: []reconcile.Source{
			reconcile.Watch(classes.Informer(), func(_, new *storagev1.VolumeAttributesClass, enqueue func(string)) {
				if new != nil && (reconcile.NeedsFinalizer(new, finalizer) || reconcile.AwaitsFinalizer(new, finalizer)) {
					enqueue(new.Name)
				}
			}),
			reconcile.Watch(volumes.Informer(), dropped(ofVolume)),
			reconcile.Watch(claims.Informer(), dropped(ofClaim)),
		},
	}
}

// dropped queues the classes that an object no longer refers to.
func dropped[T any](classesOf func(*T) []string) func(old, new *T, enqueue func(string)) {
	return func(old, new *T, enqueue func(string)) {
		if old == nil {
			return
		}
		for _, name := range classesOf(old) {
			if name != "" && (new == nil || !slices.Contains(classesOf(new), name)) {
				enqueue(name)
			}
		}
	}
}

func ofVolume(v *corev1.PersistentVolume) []string {
	if v.Spec.VolumeAttributesClassName == nil {
		return nil
	}
	return []string{*v.Spec.VolumeAttributesClassName}
}

func ofClaim(c *corev1.PersistentVolumeClaim) []string {
	requested, current, modified := c.Spec.VolumeAttributesClassName, c.Status.CurrentVolumeAttributesClassName, c.Status.ModifyVolumeStatus
	if requested == nil && current == nil && modified == nil {
		return nil
	}
	names := []string{ptr.Deref(requested, ""), ptr.Deref(current, "")}
	if modified != nil {
		names = append(names, modified.TargetVolumeAttributesClassName)
	}
	return names
}

type reconciler struct {
	client  kubernetes.Interface
	classes storagelisters.VolumeAttributesClassLister
	volumes corelisters.PersistentVolumeLister
	claims  corelisters.PersistentVolumeClaimLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	class, err := r.classes.Get(key)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if !reconcile.NeedsFinalizer(class, finalizer) {
		if !reconcile.AwaitsFinalizer(class, finalizer) {
			return reconcile.Result{}, nil
		}
		if used, err := r.isUsed(key); used || err != nil {
			return reconcile.Result{}, err
		}
	}
	class = class.DeepCopy()
	reconcile.ToggleFinalizer(class, finalizer)
	_, err = r.client.StorageV1().VolumeAttributesClasses().Update(ctx, class, metav1.UpdateOptions{})
	return reconcile.Result{}, reconcile.IgnoreNotFound(err)
}

func (r *reconciler) isUsed(class string) (bool, error) {
	volumes, err := r.volumes.List(labels.Everything())
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(volumes, func(v *corev1.PersistentVolume) bool { return slices.Contains(ofVolume(v), class) }) {
		return true, nil
	}
	claims, err := r.claims.List(labels.Everything())
	return slices.ContainsFunc(claims, func(c *corev1.PersistentVolumeClaim) bool { return slices.Contains(ofClaim(c), class) }), err
}
