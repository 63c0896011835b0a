// Package volumes finds the claims of pods, and the PersistentVolumes of claims without looking at all
// volumes of the cluster:
//
//	err := volumes.AddIndex(f.PersistentVolumes().Informer())
//	reserved, err := volumes.OfClaim(indexer, "default", "data")
//	free, err := volumes.Unclaimed(indexer, "fast")
package volumes

import (
	"iter"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/storage/ephemeral"
)

// Claims returns the names of the PersistentVolumeClaims in the pod's volumes. own reports whether
// the claim is created for the pod, for a generic ephemeral volume.
func Claims(pod *corev1.Pod) iter.Seq2[string, bool] {
	return func(yield func(name string, own bool) bool) {
		for i := range pod.Spec.Volumes {
			v := &pod.Spec.Volumes[i]
			switch {
			case v.PersistentVolumeClaim != nil:
				if !yield(v.PersistentVolumeClaim.ClaimName, false) {
					return
				}
			case v.Ephemeral != nil:
				if !yield(ephemeral.VolumeClaimName(pod, v), true) {
					return
				}
			}
		}
	}
}

// Uses reports whether the claim is in the pod's volumes. For a generic ephemeral volume, the claim
// must belong to the pod.
func Uses(pod *corev1.Pod, claim *corev1.PersistentVolumeClaim) bool {
	for name, own := range Claims(pod) {
		if name == claim.Name && pod.Namespace == claim.Namespace && (!own || metav1.IsControlledBy(claim, pod)) {
			return true
		}
	}
	return false
}
