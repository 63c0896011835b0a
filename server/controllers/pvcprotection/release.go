package pvcprotection

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/component-helpers/storage/ephemeral"

	"skiff/internal/kube/volumes"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// release removes the finalizer from the deleted claims of a namespace that no pod uses.
func (r *reconciler) release(ctx context.Context, namespace string) error {
	objs, err := r.claims.ByIndex(cache.NamespaceIndex, namespace)
	if err != nil {
		return err
	}
	var deleted []*corev1.PersistentVolumeClaim
	for _, o := range objs {
		if c := o.(*corev1.PersistentVolumeClaim); reconcile.AwaitsFinalizer(c, finalizer) && !r.isUsed(c) {
			deleted = append(deleted, c)
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	// A pod that was just scheduled may be missing in the cache.
	live, err := r.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list the pods that may use deleted PVCs: %w", err)
	}
	var errs []error
	for _, c := range deleted {
		if slices.ContainsFunc(live.Items, func(p corev1.Pod) bool { return needs(&p, c) }) {
			continue
		}
		c = c.DeepCopy()
		reconcile.ToggleFinalizer(c, finalizer)
		_, err := r.client.CoreV1().PersistentVolumeClaims(namespace).Update(ctx, c, metav1.UpdateOptions{})
		errs = append(errs, reconcile.IgnoreNotFound(err))
	}
	return errors.Join(errs...)
}

func (r *reconciler) isUsed(c *corev1.PersistentVolumeClaim) bool {
	users, err := pods.UsingClaim(r.pods, c)
	return err != nil || slices.ContainsFunc(users, func(p *corev1.Pod) bool { return needs(p, c) })
}

// needs reports whether a pod prevents the deletion of the claim. Pods without a node do not, because
// no node starts a pod whose claim is being deleted. The claim of an ephemeral volume may disappear
// before its pod, which may have a finalizer that waits for it.
func needs(p *corev1.Pod, c *corev1.PersistentVolumeClaim) bool {
	return p.Spec.NodeName != "" && volumes.Uses(p, c) && !(isShutDown(p) && isEphemeral(p, c))
}

func isEphemeral(p *corev1.Pod, c *corev1.PersistentVolumeClaim) bool {
	return ephemeral.VolumeIsForPod(p, c) == nil
}
