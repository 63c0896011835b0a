package rules

import (
	"cmp"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// readiness finds pods that run, but get no requests, or not the resources that they ask for.
func readiness(c *Cluster) {
	for p := range c.undiagnosed {
		ready, resize := p.condition(corev1.PodReady), cmp.Or(p.condition(corev1.PodResizePending), p.condition(corev1.PodResizeInProgress))
		switch {
		case p.Status.Phase != corev1.PodRunning:
		case ready.Status == corev1.ConditionFalse && p.workload.APIVersion != "batch/v1" && isLate(c, p, ready.LastTransitionTime):
			c.reportPod(p, ready.LastTransitionTime, warning.Problem("PodNotReady", " is running, but is not ready, so it gets no requests",
				fmt.Sprintf("check its readiness probe, and: skiff kubectl logs -n %s %s", p.Namespace, p.Name)).Quoting(cmp.Or(c.Warning(p).Message, ready.Message)))
		case resize.Reason == corev1.PodReasonInfeasible || resize.Reason != "" && c.olderThan(patience, resize.LastTransitionTime):
			c.reportPod(p, resize.LastTransitionTime, warning.Problem("ResizeStuck", " cannot be resized", "ask for less, or create the pod again").Quoting(resize.Message))
		}
	}
}

// isLate reports whether a pod that has not been ready since a time should be by now.
func isLate(c *Cluster, p *pod, since metav1.Time) bool {
	for _, s := range p.Status.ContainerStatuses {
		if s.State.Running == nil && !c.olderThan(patience, since) {
			return false
		}
		if s.State.Running == nil || s.State.Running.StartedAt.Add(2*time.Second).Before(since.Time) { // it has been ready
			continue
		}
		delay := time.Duration(ptr.Deref(p.container(s.Name).ReadinessProbe, corev1.Probe{}).InitialDelaySeconds) * time.Second
		// A startup probe has a deadline of its own.
		if !ptr.Deref(s.Started, true) || !c.olderThan(patience+delay, s.State.Running.StartedAt) {
			return false
		}
	}
	return c.olderThan(moment, since)
}
