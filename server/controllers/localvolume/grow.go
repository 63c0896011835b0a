package localvolume

import (
	"context"
	"fmt"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/volumeapi"
	"skiff/server/controllers/reconcile"
)

// grow gives a volume the size that its claim requests.
func (r *reconciler) grow(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	pv, err := r.volumes.Get(claim.Spec.VolumeName)
	if err != nil {
		return reconcile.IgnoreNotFound(err)
	}
	if !volumeapi.IsLocal(pv) || pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID != claim.UID {
		return nil
	}
	want := *claim.Spec.Resources.Requests.Storage()
	node, err := r.nodeOf(ctx, pv)
	switch {
	case err != nil:
		return err
	case node == nil:
		err = fmt.Errorf("node %s no longer exists", volumeapi.HostnameOf(pv))
	default:
		_, err = r.api.Ensure(ctx, node.Name, volumeapi.Request{Parent: filepath.Dir(volumeapi.PathOf(pv)), Name: filepath.Base(volumeapi.PathOf(pv)), Size: want.Value(), Exists: true, Record: volumeapi.RecordOf(claim, nil)})
	}
	if err != nil {
		r.events.Eventf(volumeapi.ClaimRef(claim), corev1.EventTypeWarning, "VolumeResizeFailed", "resize volume %s failed: %v", pv.Name, err)
		return err
	}
	if pv.Spec.Capacity.Storage().Cmp(want) < 0 {
		pv = pv.DeepCopy()
		pv.Spec.Capacity[corev1.ResourceStorage] = want
		if _, err := r.client.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{}); err != nil {
			return fmt.Errorf("update the size of volume %s: %w", pv.Name, err)
		}
	}
	claim = claim.DeepCopy()
	claim.Status.Capacity = corev1.ResourceList{corev1.ResourceStorage: want}
	if _, err := r.client.CoreV1().PersistentVolumeClaims(claim.Namespace).UpdateStatus(ctx, claim, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("update the size of PVC %s: %w", reconcile.Key(claim), err)
	}
	r.events.Eventf(volumeapi.ClaimRef(claim), corev1.EventTypeNormal, "VolumeResizeSuccessful", "Resize volume succeeded")
	return nil
}
