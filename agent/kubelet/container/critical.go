package container

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// AnnotationSource is the annotation of pods that do not come from the API.
const AnnotationSource = "kubernetes.io/config.source"

// SystemCritical is the priority of the class system-cluster-critical.
const SystemCritical = 2_000_000_000

// IsStatic reports whether the pod comes from a file on the node. Users can set the annotation as well, but only
// pods from the API have a version.
func IsStatic(pod *corev1.Pod) bool {
	source := pod.Annotations[AnnotationSource]
	return source != "" && source != "api" && pod.ResourceVersion == "" && pod.Annotations[corev1.MirrorPodAnnotationKey] == ""
}

// IsCritical reports whether the pod is admitted under pressure, and never evicted: static pods, and those with
// a system priority.
func IsCritical(pod *corev1.Pod) bool {
	return IsStatic(pod) || ptr.Deref(pod.Spec.Priority, 0) >= SystemCritical
}
