// Package pods contains common code for controllers that manage pods: pod states, the order of
// deletion, indexes, and the creation of pods from templates.
package pods

import (
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Condition returns the pod's condition of this type, or nil if there is none.
func Condition(pod *corev1.Pod, t corev1.PodConditionType) *corev1.PodCondition {
	for i := range pod.Status.Conditions {
		if pod.Status.Conditions[i].Type == t {
			return &pod.Status.Conditions[i]
		}
	}
	return nil
}

// IsReady reports whether the pod's Ready condition is true.
func IsReady(pod *corev1.Pod) bool {
	c := Condition(pod, corev1.PodReady)
	return c != nil && c.Status == corev1.ConditionTrue
}

// IsAvailable reports whether the pod has been ready for at least minReady seconds.
func IsAvailable(pod *corev1.Pod, minReady int32, now time.Time) bool {
	c := Condition(pod, corev1.PodReady)
	if c == nil || c.Status != corev1.ConditionTrue {
		return false
	}
	d := time.Duration(minReady) * time.Second
	return minReady == 0 || !c.LastTransitionTime.IsZero() && !c.LastTransitionTime.Add(d).After(now)
}

// UntilAvailable returns the time until the next ready pod becomes available, 0 if there is none.
func UntilAvailable(pods []*corev1.Pod, minReady int32, now time.Time) time.Duration {
	var next time.Duration
	for _, p := range pods {
		c := Condition(p, corev1.PodReady)
		if minReady <= 0 || c == nil || c.Status != corev1.ConditionTrue || c.LastTransitionTime.IsZero() {
			continue
		}
		if d := c.LastTransitionTime.Add(time.Duration(minReady) * time.Second).Sub(now); d > 0 && (next == 0 || d < next) {
			next = d
		}
	}
	return next
}

// IsTerminal reports whether the pod has succeeded or failed.
func IsTerminal(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

// IsActive reports whether the pod has neither terminated nor is being deleted.
func IsActive(pod *corev1.Pod) bool { return !IsTerminal(pod) && pod.DeletionTimestamp == nil }

// IsTerminating reports whether the pod is being deleted but has not terminated yet.
func IsTerminating(pod *corev1.Pod) bool { return !IsTerminal(pod) && pod.DeletionTimestamp != nil }

// Filter returns the pods for which keep returns true.
func Filter(pods []*corev1.Pod, keep func(*corev1.Pod) bool) []*corev1.Pod {
	var out []*corev1.Pod
	for _, p := range pods {
		if keep(p) {
			out = append(out, p)
		}
	}
	return out
}
