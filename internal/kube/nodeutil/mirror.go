package nodeutil

import corev1 "k8s.io/api/core/v1"

// IsMirrorPod reports whether a pod represents a static pod in the API. A node creates such pods itself.
func IsMirrorPod(pod *corev1.Pod) bool {
	_, ok := pod.Annotations[corev1.MirrorPodAnnotationKey]
	return ok
}
