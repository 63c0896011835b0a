package resourceclaim

import (
	"context"
	"fmt"
	"slices"

	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validation/path"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/server/controllers/reconcile"
)

// syncClaim removes the reservations of pods that are done. Without reservations, it deallocates the
// claim, and deletes it if it was created for such a pod.
func (r *reconciler) syncClaim(ctx context.Context, namespace, name string) error {
	claim, err := r.claims.ResourceClaims(namespace).Get(name)
	if err != nil {
		return err
	}
	var remaining []resourcev1.ResourceClaimConsumerReference
	for _, consumer := range claim.Status.ReservedFor {
		if consumer.APIGroup == "" && consumer.Resource == "pods" {
			done, err := r.isPodDone(ctx, namespace, consumer.Name, consumer.UID)
			if err != nil {
				return err
			}
			if done {
				continue
			}
		}
		remaining = append(remaining, consumer)
	}
	if len(remaining) < len(claim.Status.ReservedFor) || len(remaining) == 0 && reconcile.AwaitsFinalizer(claim, resourcev1.Finalizer) {
		if err := r.release(ctx, claim.DeepCopy(), remaining); err != nil {
			return err
		}
	}
	owner := metav1.GetControllerOfNoCopy(claim)
	if len(remaining) > 0 || claim.DeletionTimestamp != nil || owner == nil || owner.APIVersion != "v1" || owner.Kind != "Pod" {
		return nil
	}
	// If the pod is gone, the garbage collector deletes the claim, unless the user wanted to orphan it.
	if pod, err := r.pods.Pods(namespace).Get(owner.Name); err != nil || pod.UID != owner.UID || !isDone(pod) {
		return nil
	}
	return r.client.ResourceV1().ResourceClaims(namespace).Delete(ctx, name, *metav1.NewPreconditionDeleteOptions(string(claim.UID)))
}

// isPodDone reports whether a pod is done or gone.
func (r *reconciler) isPodDone(ctx context.Context, namespace, name string, uid types.UID) (bool, error) {
	if len(path.IsValidPathSegmentName(name)) > 0 {
		return true, nil
	}
	pod, err := r.pods.Pods(namespace).Get(name)
	if err != nil || pod.UID != uid { // it may be too new for the informer
		pod, err = r.client.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
	}
	switch {
	case apierrors.IsNotFound(err):
		return true, nil
	case err != nil:
		return false, fmt.Errorf("get pod %s: %w", name, err)
	}
	return pod.UID != uid || isDone(pod), nil
}

// release replaces the claim's reservations. The finalizer marks the allocations of a scheduler, and only
// these end with the last reservation.
func (r *reconciler) release(ctx context.Context, claim *resourcev1.ResourceClaim, remaining []resourcev1.ResourceClaimConsumerReference) (err error) {
	client := r.client.ResourceV1().ResourceClaims(claim.Namespace)
	deallocate := len(remaining) == 0 && slices.Contains(claim.Finalizers, resourcev1.Finalizer)
	if claim.Status.Allocation != nil {
		claim.Status.ReservedFor = remaining
		if deallocate {
			claim.Status = resourcev1.ResourceClaimStatus{}
		}
		if claim, err = client.UpdateStatus(ctx, claim, metav1.UpdateOptions{}); err != nil {
			return err
		}
	}
	if deallocate {
		reconcile.ToggleFinalizer(claim, resourcev1.Finalizer)
		_, err = client.Update(ctx, claim, metav1.UpdateOptions{})
	}
	return err
}
