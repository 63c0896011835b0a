package localvolume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/volumes"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/nodes"
)

// A pod that is deleted by force leaves its claim at once, but its containers may need some time to stop. Only after
// busyTime, this counts as an error.
const (
	busyPoll = 2 * time.Second
	busyTime = time.Minute
)

func (r *reconciler) onVolume(old, v *corev1.PersistentVolume, enqueue func(string)) {
	switch {
	case v == nil:
		r.deleted.Delete(old.Name)
	case v.DeletionTimestamp != nil || v.Status.Phase == corev1.VolumeReleased || isOfK3s(v):
		enqueue(v.Name)
	}
}

// onClaim remembers a claim that is being deleted, because it goes into the trash with its volume. If another
// server becomes the leader in between, the node still has the claim as its last pod found it.
func (r *reconciler) onClaim(old, claim *corev1.PersistentVolumeClaim, _ func(string)) {
	if claim != nil && claim.DeletionTimestamp == nil {
		return
	}
	claim = cmp.Or(claim, old)
	v, err := r.volumes.Get(cmp.Or(claim.Spec.VolumeName, volumeapi.NameFor(claim)))
	if err == nil && volumeapi.IsLocal(v) && v.Spec.ClaimRef != nil && v.Spec.ClaimRef.UID == claim.UID {
		r.deleted.Store(v.Name, claim)
	}
}

// deletedClaim returns the last state of a released volume's claim, nil if this leader has not seen it.
func (r *reconciler) deletedClaim(v *corev1.PersistentVolume) *corev1.PersistentVolumeClaim {
	last, _ := r.deleted.Load(v.Name)
	if claim, ok := last.(*corev1.PersistentVolumeClaim); ok && v.Spec.ClaimRef != nil && v.Spec.ClaimRef.UID == claim.UID {
		return claim
	}
	return nil
}

// reconcileVolume moves the directory of a released volume to the trash, and deletes the volume itself. If the reclaim
// policy is Retain, it leaves the directory alone.
func (r *reconciler) reconcileVolume(ctx context.Context, name string) (reconcile.Result, error) {
	cached, err := r.volumes.Get(name)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if isOfK3s(cached) {
		return reconcile.Result{}, r.takeOver(ctx, name)
	}
	if !volumeapi.IsLocal(cached) || !isRemovable(cached) {
		return reconcile.Result{}, nil
	}
	// The cache may be stale. An administrator may have given the volume to another claim.
	v, err := r.client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if !isRemovable(v) {
		return reconcile.Result{}, nil
	}
	switch claim, err := r.claimOf(ctx, v); {
	case err != nil:
		return reconcile.Result{}, err
	case claim != nil && claim.UID != v.Spec.ClaimRef.UID && !wasBound(v) && v.DeletionTimestamp == nil:
		return reconcile.Result{}, r.reserve(ctx, v) // both come from a backup
	case claim != nil:
		return reconcile.Result{}, nil
	}
	if v.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
		err := r.removeDirectory(ctx, v)
		switch status := volumeapi.StatusOf(err); {
		case status == volumeapi.StatusNotEmpty && v.DeletionTimestamp == nil:
			return reconcile.Result{}, r.reserve(ctx, v)
		case status == volumeapi.StatusNotEmpty: // only the object is deleted
		case status == volumeapi.StatusBusy && time.Since(releasedAt(v)) < busyTime:
			return reconcile.Result{RequeueAfter: busyPoll}, nil
		case err != nil:
			r.events.Eventf(volumeRef(v), corev1.EventTypeWarning, "VolumeFailedDelete", "%v", err)
			return reconcile.Result{}, err
		}
	}
	return reconcile.Result{}, r.deleteVolume(ctx, v)
}

// wasBound reports whether a claim of this cluster has had the volume. Otherwise, files in it come from elsewhere: the
// volume was restored from a backup, or taken over from k3s, and its claim may follow.
func wasBound(v *corev1.PersistentVolume) bool {
	return v.Spec.ClaimRef != nil && v.Spec.ClaimRef.UID != "" && v.Status.Message != volumes.NeverBound
}

// reserve keeps a volume for a new claim with the name of the old one.
func (r *reconciler) reserve(ctx context.Context, v *corev1.PersistentVolume) error {
	v.Spec.ClaimRef.UID, v.Spec.ClaimRef.ResourceVersion = "", ""
	if _, err := r.client.CoreV1().PersistentVolumes().Update(ctx, v, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("keep volume %s for its PVC: %w", v.Name, err)
	}
	return nil
}

// releasedAt returns when the volume's claim was deleted, as far as that is known.
func releasedAt(v *corev1.PersistentVolume) time.Time {
	if v.Status.LastPhaseTransitionTime == nil {
		return time.Time{}
	}
	return v.Status.LastPhaseTransitionTime.Time
}

// isRemovable reports whether the volume is to be removed and no claim has it.
func isRemovable(v *corev1.PersistentVolume) bool {
	return volumeapi.IsReclaimed(v) && (v.DeletionTimestamp == nil || reconcile.AwaitsFinalizer(v, volumeapi.Finalizer))
}

// claimOf returns the claim that has the volume or requests it, nil if there is none, whatever the volume's phase says.
func (r *reconciler) claimOf(ctx context.Context, v *corev1.PersistentVolume) (*corev1.PersistentVolumeClaim, error) {
	ref := v.Spec.ClaimRef
	if ref == nil {
		return nil, nil
	}
	claim, err := r.client.CoreV1().PersistentVolumeClaims(ref.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	if err != nil {
		return nil, reconcile.IgnoreNotFound(err)
	}
	if claim.UID != ref.UID && claim.Spec.VolumeName != v.Name {
		return nil, nil
	}
	return claim, nil
}

// removeDirectory moves the volume's directory to the trash. If its node was removed from the cluster, the
// directory stays where it is.
func (r *reconciler) removeDirectory(ctx context.Context, v *corev1.PersistentVolume) error {
	node, err := r.nodeOf(ctx, v)
	if node == nil || err != nil {
		return err
	}
	claim := r.deletedClaim(v)
	r.eraseStandby(ctx, v, node.Name)
	err = r.api.Delete(ctx, node.Name, volumeapi.Deletion{
		Path: volumeapi.PathOf(v), Record: volumeapi.RecordOf(claim, v), OnlyEmpty: claim == nil && !wasBound(v),
		SkipTrash: v.Annotations[volumeapi.AnnotationTrash] == "false" || claim != nil && volumeapi.IsEphemeral(claim),
	})
	switch {
	case err == nil:
		return nil
	case volumeapi.StatusOf(err) == 0:
		return fmt.Errorf("cannot remove %s (if node %s is gone for good, delete it): %w", volumeapi.PathOf(v), node.Name, err)
	}
	return fmt.Errorf("cannot remove %s: %w", volumeapi.PathOf(v), err)
}

// eraseStandby erases the standby of a volume that its node still has. Otherwise, the standby goes to the trash later.
func (r *reconciler) eraseStandby(ctx context.Context, v *corev1.PersistentVolume, node string) {
	standby := volumedata.StatusOf(v).Standby
	if standby.Node == "" || r.data.Nodes.Nodes == nil {
		return
	}
	if report, _ := r.data.Nodes.Report(ctx, node, volumedata.Place{}); report.Find(standby.Name) != nil {
		_ = r.data.Nodes.Discard(ctx, volumedata.Discard{Place: standby.Place, Erase: true})
	}
}

// nodeOf returns the node that has the volume, nil if it was removed from the cluster.
func (r *reconciler) nodeOf(ctx context.Context, v *corev1.PersistentVolume) (*corev1.Node, error) {
	host := volumeapi.HostnameOf(v)
	if host == "" {
		return nil, nil
	}
	return nodes.WithHostname(ctx, r.nodes, r.client, host)
}

// deleteVolume deletes the PersistentVolume, which the finalizer no longer keeps.
func (r *reconciler) deleteVolume(ctx context.Context, v *corev1.PersistentVolume) error {
	if slices.Contains(v.Finalizers, volumeapi.Finalizer) {
		reconcile.ToggleFinalizer(v, volumeapi.Finalizer)
		updated, err := r.client.CoreV1().PersistentVolumes().Update(ctx, v, metav1.UpdateOptions{})
		if err != nil {
			return reconcile.IgnoreNotFound(err)
		}
		v = updated
	}
	if v.DeletionTimestamp != nil {
		return nil
	}
	return reconcile.IgnoreNotFound(r.client.CoreV1().PersistentVolumes().Delete(ctx, v.Name, metav1.DeleteOptions{Preconditions: preconditions(v)}))
}
