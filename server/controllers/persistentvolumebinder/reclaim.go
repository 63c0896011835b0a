package persistentvolumebinder

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/kube/volumes"
	"skiff/server/controllers/reconcile"
)

// release handles a volume whose claim was deleted, according to its reclaim policy.
func (r *reconciler) release(ctx context.Context, v *corev1.PersistentVolume) (reconcile.Result, error) {
	if !isReleased(v) {
		message := ""
		if v.Status.Phase != corev1.VolumeBound {
			message = volumes.NeverBound
		}
		return reconcile.Result{}, r.setVolumePhase(ctx, v, corev1.VolumeReleased, message) // its event continues
	}
	switch v.Spec.PersistentVolumeReclaimPolicy {
	case corev1.PersistentVolumeReclaimRetain:
		return reconcile.Result{}, nil
	case corev1.PersistentVolumeReclaimRecycle:
		return r.recycle(ctx, v)
	case corev1.PersistentVolumeReclaimDelete:
		if why := undeletable(v); why != "" {
			return reconcile.Result{}, r.fail(ctx, v, "VolumeFailedDelete", why)
		}
		return reconcile.Result{}, nil // the provisioner deletes it
	}
	return reconcile.Result{}, r.fail(ctx, v, "VolumeUnknownReclaimPolicy", "Volume has unrecognized PersistentVolumeReclaimPolicy")
}

// undeletable returns why no component deletes the volume, or "".
func undeletable(v *corev1.PersistentVolume) string {
	provisioner := v.Annotations[volume.AnnDynamicallyProvisioned]
	switch {
	case v.Annotations[volume.AnnMigratedTo] != "", drivers[provisioner] != "":
		return ""
	case strings.HasPrefix(provisioner, inTree):
		return "no volume plugin matched name: " + provisioner
	case provisioner != "" || v.Spec.CSI != nil:
		return ""
	}
	return fmt.Sprintf("error getting deleter volume plugin for volume %q: no deletable volume plugin matched", v.Name)
}

// fail marks the volume as failed and says why, once.
func (r *reconciler) fail(ctx context.Context, v *corev1.PersistentVolume, reason, message string) error {
	if v.Status.Phase == corev1.VolumeFailed {
		return nil
	}
	if err := r.setVolumePhase(ctx, v, corev1.VolumeFailed, message); err != nil {
		return err
	}
	r.events.Event(v, corev1.EventTypeWarning, reason, message)
	return nil
}
