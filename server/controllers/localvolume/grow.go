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
func (r *reconciler) grow(ctx context.Context, claim *corev1.PersistentVolumeClaim) (reconcile.Result, error) {
	pv, err := r.volumes.Get(claim.Spec.VolumeName)
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if !volumeapi.IsLocal(pv) || pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID != claim.UID {
		return reconcile.Result{}, nil
	}
	want := *claim.Spec.Resources.Requests.Storage()
	expand := pv.Spec.Capacity.Storage().Cmp(want) < 0
	if expand {
		pv = pv.DeepCopy()
		pv.Spec.Capacity[corev1.ResourceStorage] = want
	}
	var resp volumeapi.Response
	node, err := r.nodeOf(ctx, pv)
	switch path := volumeapi.PathOf(pv); {
	case err != nil:
		return reconcile.Result{}, err
	case node == nil:
		err = fmt.Errorf("node %s no longer exists", volumeapi.HostnameOf(pv))
	default:
		resp, err = r.api.Ensure(ctx, node.Name, volumeapi.Request{
			Parent: filepath.Dir(path), Name: filepath.Base(path), Size: pv.Spec.Capacity.Storage().Value(), Exists: true,
			Expand: expand, Quota: r.quota(claim.Namespace, pv.Spec.StorageClassName), Record: volumeapi.RecordOf(claim, pv),
		})
	}
	if err != nil {
		r.events.Eventf(volumeapi.ClaimRef(claim), corev1.EventTypeWarning, "VolumeResizeFailed", "resize volume %s failed: %v", pv.Name, err)
	}
	switch {
	case volumeapi.StatusOf(err) == volumeapi.StatusTrashFull: // nothing in the cluster changes when somebody purges it
		return reconcile.Result{RequeueAfter: nodePoll}, nil
	case err != nil:
		return reconcile.Result{}, err
	case resp.Copying:
		return reconcile.Result{RequeueAfter: copyPoll}, nil
	}
	return reconcile.Result{}, r.recordSize(ctx, claim, pv, expand)
}

// recordSize publishes the size of a claim's volume. expanded is true if pv has changes that are not stored.
func (r *reconciler) recordSize(ctx context.Context, claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume, expanded bool) error {
	if expanded {
		if _, err := r.client.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{}); err != nil {
			return fmt.Errorf("update the size of volume %s: %w", pv.Name, err)
		}
	}
	claim = claim.DeepCopy()
	claim.Status.Capacity = corev1.ResourceList{corev1.ResourceStorage: *pv.Spec.Capacity.Storage()}
	if _, err := r.client.CoreV1().PersistentVolumeClaims(claim.Namespace).UpdateStatus(ctx, claim, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("update the size of PVC %s: %w", reconcile.Key(claim), err)
	}
	r.events.Eventf(volumeapi.ClaimRef(claim), corev1.EventTypeNormal, "VolumeResizeSuccessful", "Resize volume succeeded")
	return nil
}
