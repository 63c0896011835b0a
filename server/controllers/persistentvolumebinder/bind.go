package persistentvolumebinder

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/kube/quantity"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/claims"
	"skiff/server/controllers/reconcile/pods"
)

// preResizeCapacity is the size that a volume's file system still has after the volume has grown.
const preResizeCapacity = "volume.alpha.kubernetes.io/pre-resize-capacity"

// isBound reports whether nothing is left to do for a binding.
func isBound(v *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	return v.Spec.ClaimRef != nil && v.Spec.ClaimRef.UID == c.UID && v.Status.Phase == corev1.VolumeBound &&
		c.Spec.VolumeName == v.Name && metav1.HasAnnotation(c.ObjectMeta, volume.AnnBindCompleted) &&
		c.Status.Phase == corev1.ClaimBound && slices.Equal(c.Status.AccessModes, v.Spec.AccessModes)
}

// bind binds a volume to a claim. The caller has taken both. If it fails, the next reconcile of the claim
// continues.
func (r *reconciler) bind(ctx context.Context, v *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) error {
	// This write decides. It fails if the volume has changed.
	next, changed, err := volume.GetBindVolumeToClaim(v, c)
	if err != nil {
		return err
	}
	if changed {
		if v, err = r.updateVolume(ctx, next); err != nil {
			return err
		}
	}
	// These two do not depend on each other. Together, they wait for the disk only once.
	var group errgroup.Group
	group.Go(func() error { return r.setVolumePhase(ctx, v, corev1.VolumeBound, "") })
	group.Go(func() error {
		next, err := r.setVolumeName(ctx, c, v.Name)
		if err == nil {
			c = next
		}
		return err
	})
	if err := group.Wait(); err != nil {
		return err
	}
	_, err = r.setClaimPhase(ctx, c, corev1.ClaimBound, v)
	return err
}

func (r *reconciler) setVolumeName(ctx context.Context, c *corev1.PersistentVolumeClaim, name string) (*corev1.PersistentVolumeClaim, error) {
	if c.Spec.VolumeName == name && metav1.HasAnnotation(c.ObjectMeta, volume.AnnBindCompleted) {
		return c, nil
	}
	c = c.DeepCopy()
	if c.Spec.VolumeName != name {
		c.Spec.VolumeName = name
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, volume.AnnBoundByController, "yes")
	}
	metav1.SetMetaDataAnnotation(&c.ObjectMeta, volume.AnnBindCompleted, "yes")
	return r.updateClaim(ctx, c)
}

// setClaimPhase updates the claim's status. v is its volume, or nil.
func (r *reconciler) setClaimPhase(ctx context.Context, c *corev1.PersistentVolumeClaim, phase corev1.PersistentVolumeClaimPhase, v *corev1.PersistentVolume) (*corev1.PersistentVolumeClaim, error) {
	before := c.Status.Phase
	c = c.DeepCopy()
	s := &c.Status
	s.Phase = phase
	if v == nil {
		s.AccessModes, s.Capacity, s.CurrentVolumeAttributesClassName = nil, nil, nil
	} else {
		if before == phase && slices.Equal(s.AccessModes, v.Spec.AccessModes) {
			return c, nil
		}
		s.AccessModes = v.Spec.AccessModes
		if before != phase { // later, whoever resizes or modifies the volume maintains the rest
			s.Capacity = capacity(v)
			s.CurrentVolumeAttributesClassName = v.Spec.VolumeAttributesClassName
			users, err := pods.UsingClaim(r.pods, c)
			if err != nil {
				return nil, err
			}
			claims.SetUnused(s, !slices.ContainsFunc(users, func(p *corev1.Pod) bool { return !pods.IsTerminal(p) }), r.clock.Now())
		}
	}
	out, err := r.client.CoreV1().PersistentVolumeClaims(c.Namespace).UpdateStatus(ctx, c, metav1.UpdateOptions{})
	if err == nil {
		r.wroteClaims.Wrote(reconcile.Key(c), out.ResourceVersion)
	}
	return out, err
}

func capacity(v *corev1.PersistentVolume) corev1.ResourceList {
	if size, err := quantity.Parse(v.Annotations[preResizeCapacity]); err == nil {
		return corev1.ResourceList{corev1.ResourceStorage: size}
	}
	return v.Spec.Capacity
}

func (r *reconciler) updateClaim(ctx context.Context, c *corev1.PersistentVolumeClaim) (*corev1.PersistentVolumeClaim, error) {
	out, err := r.client.CoreV1().PersistentVolumeClaims(c.Namespace).Update(ctx, c, metav1.UpdateOptions{})
	if err == nil {
		r.wroteClaims.Wrote(reconcile.Key(c), out.ResourceVersion)
	}
	return out, err
}

func (r *reconciler) updateVolume(ctx context.Context, v *corev1.PersistentVolume) (*corev1.PersistentVolume, error) {
	out, err := r.client.CoreV1().PersistentVolumes().Update(ctx, v, metav1.UpdateOptions{})
	if err == nil {
		r.wroteVolumes.Wrote(v.Name, out.ResourceVersion)
	}
	return out, err
}

// setVolumePhase updates the volume's status if its phase changes.
func (r *reconciler) setVolumePhase(ctx context.Context, v *corev1.PersistentVolume, phase corev1.PersistentVolumePhase, message string) error {
	if v.Status.Phase == phase {
		return nil
	}
	v = v.DeepCopy()
	v.Status.Phase, v.Status.Message = phase, message
	out, err := r.client.CoreV1().PersistentVolumes().UpdateStatus(ctx, v, metav1.UpdateOptions{})
	if err == nil {
		r.wroteVolumes.Wrote(v.Name, out.ResourceVersion)
	}
	return err
}
