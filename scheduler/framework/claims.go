package framework

import (
	corev1 "k8s.io/api/core/v1"

	"skiff/internal/kube/volumes"
)

// HasClaims reports whether the pod uses PersistentVolumeClaims.
func HasClaims(pod *corev1.Pod) bool {
	for range volumes.Claims(pod) {
		return true
	}
	return false
}

// UsesClaim reports whether the pod uses the claim that a ClaimChanged event is about.
func UsesClaim(pod *corev1.Pod, ev ClusterEvent) bool {
	claim, ok := ev.New.(*corev1.PersistentVolumeClaim)
	if !ok || claim.Namespace != pod.Namespace {
		return false
	}
	for name := range volumes.Claims(pod) {
		if name == claim.Name {
			return true
		}
	}
	return false
}
