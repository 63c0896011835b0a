// Package claims maintains what several controllers write to PersistentVolumeClaims.
package claims

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func unusedCondition(s *corev1.PersistentVolumeClaimStatus) int {
	return slices.IndexFunc(s.Conditions, func(c corev1.PersistentVolumeClaimCondition) bool {
		return c.Type == corev1.PersistentVolumeClaimUnused
	})
}

// IsUnused returns what the condition Unused says. ok is false if there is none.
func IsUnused(s *corev1.PersistentVolumeClaimStatus) (unused, ok bool) {
	i := unusedCondition(s)
	return i >= 0 && s.Conditions[i].Status == corev1.ConditionTrue, i >= 0
}

// SetUnused sets the condition Unused, which says since when no pod has used the claim (KEP-5541).
func SetUnused(s *corev1.PersistentVolumeClaimStatus, unused bool, since time.Time) {
	next := corev1.PersistentVolumeClaimCondition{
		Type: corev1.PersistentVolumeClaimUnused, Status: corev1.ConditionFalse, LastTransitionTime: metav1.NewTime(since),
		Reason: "PodUsingPVC", Message: "A pod is currently referencing this PVC",
	}
	if unused {
		next.Status, next.Reason, next.Message = corev1.ConditionTrue, "NoPodsUsingPVC", "No pods are currently referencing this PVC"
	}
	if i := unusedCondition(s); i >= 0 {
		s.Conditions[i] = next
		return
	}
	s.Conditions = append(s.Conditions, next)
}
