package persistentvolumebinder

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/kube/volumes"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/expectations"
)

func (r *reconciler) syncVolume(ctx context.Context, name string) (reconcile.Result, error) {
	current := r.wroteVolumes.Satisfied(name)
	v := get[corev1.PersistentVolume](r.volumes, name)
	if v == nil {
		r.wroteVolumes.Forget(name)
		r.recyclers.forget(name)
		return reconcile.Result{}, nil
	}
	if !current {
		return reconcile.Result{RequeueAfter: expectations.RecheckInterval}, nil
	}
	ref := v.Spec.ClaimRef
	if ref == nil || ref.UID == "" {
		if v.Status.Phase != corev1.VolumeAvailable {
			return reconcile.Result{}, r.setVolumePhase(ctx, v, corev1.VolumeAvailable, "") // its event continues
		}
		if ref != nil || v.DeletionTimestamp != nil {
			return reconcile.Result{}, nil // the claim that it is reserved for binds it
		}
		return reconcile.Result{}, r.offer(ctx, v)
	}
	c, err := r.claimOf(ctx, v)
	switch {
	case err != nil:
		return reconcile.Result{}, err
	case c == nil:
		return r.release(ctx, v)
	case c.Spec.VolumeName == v.Name:
		return reconcile.Result{}, r.setVolumePhase(ctx, v, corev1.VolumeBound, "")
	case c.Spec.VolumeName == "":
		r.checkVolumeMode(v, c)
		return reconcile.Result{}, nil // the claim's reconcile binds it
	case metav1.HasAnnotation(v.ObjectMeta, volume.AnnDynamicallyProvisioned) && v.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete:
		return r.release(ctx, v) // it was made for a claim that has got another one
	}
	return reconcile.Result{}, r.unbind(ctx, v)
}

// claimOf returns the claim in v.spec.claimRef, or nil if it was deleted. A volume is only released
// if the API confirms that, because a new claim may be missing in the cache.
func (r *reconciler) claimOf(ctx context.Context, v *corev1.PersistentVolume) (*corev1.PersistentVolumeClaim, error) {
	ref := v.Spec.ClaimRef
	c := get[corev1.PersistentVolumeClaim](r.claims, claimKey(ref))
	if c != nil && c.UID == ref.UID {
		return c, nil
	}
	if isReleased(v) {
		return nil, nil
	}
	c, err := r.client.CoreV1().PersistentVolumeClaims(ref.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || err == nil && c.UID != ref.UID {
		return nil, nil
	}
	return c, err
}

func isReleased(v *corev1.PersistentVolume) bool {
	return v.Status.Phase == corev1.VolumeReleased || v.Status.Phase == corev1.VolumeFailed
}

// checkVolumeMode says why a volume is not bound to the claim that it is reserved for.
func (r *reconciler) checkVolumeMode(v *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) {
	if volume.CheckVolumeModeMismatches(&c.Spec, &v.Spec) {
		r.events.Event(v, corev1.EventTypeWarning, "VolumeMismatch",
			fmt.Sprintf("Cannot bind PersistentVolume to requested PersistentVolumeClaim %q due to incompatible volumeMode.", c.Name))
		r.events.Event(c, corev1.EventTypeWarning, "VolumeMismatch",
			fmt.Sprintf("Cannot bind PersistentVolume %q to requested PersistentVolumeClaim due to incompatible volumeMode.", v.Name))
	}
}

// offer binds an available volume to the oldest pending claim that it suits.
func (r *reconciler) offer(ctx context.Context, v *corev1.PersistentVolume) error {
	waiting := r.pending(ofClass(volume.GetPersistentVolumeClass(v)))
	if len(waiting) == 0 {
		return nil
	}
	// All of these claims have the same class.
	delayed, err := volume.IsDelayBindingMode(waiting[0], r.freshClasses(ctx))
	if err != nil {
		return err
	}
	suited := slices.DeleteFunc(waiting, func(c *corev1.PersistentVolumeClaim) bool {
		if mismatch(v, c) != "" {
			return true
		}
		if delayed { // only if its pod is on a node already
			node, err := r.consumerNode(c)
			if err != nil || node == nil || volume.CheckNodeAffinity(v, node.Labels) != nil {
				return true
			}
		}
		selector, err := selectorOf(c)
		return err != nil || !isOffered(v, c, selector) || r.hasReserved(c)
	})
	if len(suited) == 0 {
		return nil
	}
	slices.SortFunc(suited, oldestFirst)
	for _, c := range suited {
		key := reconcile.Key(c)
		if !r.busy.take(key) {
			continue
		}
		defer r.busy.leave(key)
		if now := get[corev1.PersistentVolumeClaim](r.claims, key); r.wroteClaims.Satisfied(key) && now != nil && now.ResourceVersion == c.ResourceVersion {
			return r.bind(ctx, v, c)
		}
	}
	return errBusy
}

// hasReserved reports whether another volume is reserved for the claim.
func (r *reconciler) hasReserved(c *corev1.PersistentVolumeClaim) bool {
	list, _ := volumes.OfClaim(r.volumes, c.Namespace, c.Name) // fails only without the index
	return slices.ContainsFunc(list, func(v *corev1.PersistentVolume) bool { return volume.IsVolumeBoundToClaim(v, c) })
}

// unbind makes a volume available again whose claim is bound to another one. A claim that the user has
// chosen for the volume stays chosen.
func (r *reconciler) unbind(ctx context.Context, v *corev1.PersistentVolume) error {
	v = v.DeepCopy()
	if metav1.HasAnnotation(v.ObjectMeta, volume.AnnBoundByController) {
		v.Spec.ClaimRef = nil
		delete(v.Annotations, volume.AnnBoundByController)
	} else {
		v.Spec.ClaimRef.UID = ""
	}
	_, err := r.updateVolume(ctx, v) // its event makes it available
	return err
}
