package localvolume

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/protocol/volumeapi"
	"skiff/server/controllers/reconcile"
)

func isOfK3s(v *corev1.PersistentVolume) bool {
	return v.Annotations[volume.AnnDynamicallyProvisioned] == volumeapi.K3sProvisioner
}

// serves reports whether this provisioner creates the volumes of a class.
func (r *reconciler) serves(ctx context.Context, class *storagev1.StorageClass) (bool, error) {
	if class.Provisioner != volumeapi.K3sProvisioner {
		return class.Provisioner == Provisioner, nil
	}
	installed, err := reconcile.IsInstalled(ctx, r.client, "local-path-provisioner")
	return !installed && err == nil, err
}

// onClass enqueues the volumes of k3s that a new class makes Skiff's.
func (r *reconciler) onClass(_, class *storagev1.StorageClass, enqueue func(string)) {
	if class == nil || !volumeapi.Serves(class.Provisioner) {
		return
	}
	all, _ := r.volumes.List(labels.Everything()) // a cache, which never fails
	for _, v := range all {
		if isOfK3s(v) && volume.GetPersistentVolumeClass(v) == class.Name {
			enqueue(v.Name)
		}
	}
}

// takeOver makes a volume of k3s one of this provisioner, if that serves its class.
//
// The volume names a claim by the UID that it had in the old cluster. Here, that looks like a volume whose claim was
// deleted, and its data would be deleted as well. So the volume is reserved for the claim's name instead.
func (r *reconciler) takeOver(ctx context.Context, name string) error {
	v, err := r.client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return reconcile.IgnoreNotFound(err)
	}
	class, err := r.classes.Get(volume.GetPersistentVolumeClass(v))
	if err != nil || !isOfK3s(v) || v.DeletionTimestamp != nil {
		return reconcile.IgnoreNotFound(err)
	}
	if class.Provisioner != Provisioner && filepath.Dir(volumeapi.PathOf(v)) != volumeapi.K3sDir {
		return nil // of a local-path-provisioner that the user has installed, and may install again
	}
	if ours, err := r.serves(ctx, class); !ours {
		return err
	}
	if ref := v.Spec.ClaimRef; ref != nil && ref.UID != "" {
		claim, err := r.client.CoreV1().PersistentVolumeClaims(ref.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
		if err != nil || claim.UID != ref.UID {
			ref.UID, ref.ResourceVersion = "", ""
		}
	}
	v.Annotations[volume.AnnDynamicallyProvisioned] = Provisioner
	if !slices.Contains(v.Finalizers, volumeapi.Finalizer) {
		v.Finalizers = append(v.Finalizers, volumeapi.Finalizer)
	}
	if _, err := r.client.CoreV1().PersistentVolumes().Update(ctx, v, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("take over volume %s from k3s: %w", name, err)
	}
	return nil
}
