package rules

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
	"skiff/internal/protocol/volumeapi"
)

// claims finds PersistentVolumeClaims that have no volume, or are about to lose it.
func claims(c *Cluster) {
	for _, claim := range c.Claims {
		ref := workload.Ref(claim)
		add := func(since metav1.Time, p health.Problem) *finding {
			return c.report(ref, since, p).breaking(ref).affecting(c.users[ref]...)
		}
		switch {
		case claim.DeletionTimestamp != nil:
			// The application works until its pod ends, which can be months later.
			user := first(c.users[ref], func(p *pod) bool { return p.DeletionTimestamp == nil && p.Spec.NodeName != "" })
			if user != nil && claim.Spec.VolumeName != "" && !volumeapi.IsEphemeral(claim) {
				add(*claim.DeletionTimestamp, critical.Problem("ClaimDeleted",
					fmt.Sprintf("%s has been deleted, and is Terminating: it loses its volume as soon as pod %s ends", ref, user.Name), howToKeep(claim, get(c.Volumes, "", claim.Spec.VolumeName))))
			}
		case claim.Status.Phase == corev1.ClaimLost:
			add(metav1.Time{}, critical.Problem("ClaimLost", fmt.Sprintf("%s has lost its PersistentVolume %s", ref, asName(claim.Spec.VolumeName)),
				"look for its data with `skiff volume list` and `skiff volume list --deleted` before you create the PVC again")).needing(ref)
		case claim.Status.Phase == corev1.ClaimPending && c.olderThan(moment, claim.CreationTimestamp):
			if e := c.Warning(claim); e.Message != "" { // otherwise it waits for its first pod
				add(claim.CreationTimestamp, warning.Problem("ClaimPending", ref.String()+" gets no volume", "check its StorageClass, size and access mode: "+describe(ref)).Quoting(e.Message)).
					needing(ref, health.Node(claim.Annotations["volume.kubernetes.io/selected-node"]))
			}
		}
	}
}

// howToKeep says how the data of a deleted claim gets a new one. pv may be nil.
func howToKeep(c *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) string {
	first := fmt.Sprintf(`to keep the data: skiff kubectl patch pv %s -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'`, asName(c.Spec.VolumeName))
	if pv != nil && pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain {
		first = "the data is kept (Retain)"
	}
	if pv != nil && volumeapi.IsLocal(pv) {
		return fmt.Sprintf("%s; when the pod has ended: skiff volume undelete %s --replace", first, pv.Name)
	}
	return fmt.Sprintf("%s; when the pod has ended, remove the volume's claimRef, and recreate PVC %s with volumeName %s", first, c.Name, asName(c.Spec.VolumeName))
}
