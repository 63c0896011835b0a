// Package ephemeralvolume creates the claims for pods' generic ephemeral volumes. The garbage collector
// deletes them with the pods.
package ephemeralvolume

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/component-helpers/storage/ephemeral"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// New returns the controller.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder) reconcile.Controller {
	pods, claims := f.Pods(), f.PersistentVolumeClaims()
	return reconcile.Controller{
		Name: "ephemeral-volume", Workers: 4,
		Reconciler: &reconciler{client: client, events: events, pods: pods.Lister(), claims: claims.Lister()},
		Sources: []reconcile.Source{
			// The volumes of a pod never change.
			reconcile.Watch(pods.Informer(), func(old, new *corev1.Pod, enqueue func(string)) {
				if old == nil && isAffected(new) {
					enqueue(reconcile.Key(new))
				}
			}),
			// A claim that was deleted is created again.
			ownedClaims(claims.Informer()),
		},
	}
}

func ownedClaims(informer cache.SharedIndexInformer) reconcile.Source {
	return reconcile.Watch(informer, func(old, new *corev1.PersistentVolumeClaim, enqueue func(string)) {
		if new != nil {
			return
		}
		if owner := metav1.GetControllerOfNoCopy(old); owner != nil && owner.Kind == "Pod" {
			enqueue(old.Namespace + "/" + owner.Name)
		}
	})
}

func isAffected(p *corev1.Pod) bool {
	if p.DeletionTimestamp != nil {
		return false
	}
	for i := range p.Spec.Volumes {
		if p.Spec.Volumes[i].Ephemeral != nil {
			return true
		}
	}
	return false
}

type reconciler struct {
	client kubernetes.Interface
	events record.EventRecorder
	pods   corelisters.PodLister
	claims corelisters.PersistentVolumeClaimLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	ns, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return reconcile.Result{}, err
	}
	pod, err := r.pods.Pods(ns).Get(name)
	if err != nil || !isAffected(pod) {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		if v.Ephemeral == nil {
			continue
		}
		if err := r.ensureClaim(ctx, pod, v); err != nil {
			r.events.Eventf(pod, corev1.EventTypeWarning, "FailedBinding", "ephemeral volume %s: %v", v.Name, err)
			return reconcile.Result{}, fmt.Errorf("ephemeral volume %s: %w", v.Name, err)
		}
	}
	return reconcile.Result{}, nil
}

// ensureClaim creates the claim for a volume, unless it exists.
func (r *reconciler) ensureClaim(ctx context.Context, pod *corev1.Pod, v *corev1.Volume) error {
	name := ephemeral.VolumeClaimName(pod, v)
	have, err := r.claims.PersistentVolumeClaims(pod.Namespace).Get(name)
	if err == nil {
		return ephemeral.VolumeIsForPod(pod, have)
	}
	if !apierrors.IsNotFound(err) {
		return err
	}
	template := v.Ephemeral.VolumeClaimTemplate
	_, err = r.client.CoreV1().PersistentVolumeClaims(pod.Namespace).Create(ctx, &corev1.PersistentVolumeClaim{
		Name: name, Labels: template.Labels, Annotations: template.Annotations,
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(pod, corev1.SchemeGroupVersion.WithKind("Pod"))},
		Spec:            template.Spec,
	}, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) { // and the lister does not know it yet
		if have, err = r.client.CoreV1().PersistentVolumeClaims(pod.Namespace).Get(ctx, name, metav1.GetOptions{}); err == nil {
			return ephemeral.VolumeIsForPod(pod, have)
		}
	}
	if err != nil {
		return fmt.Errorf("create PVC %s: %w", name, err)
	}
	return nil
}
