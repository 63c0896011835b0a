package rules

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

var failedVolume = pattern(`for (volume "[\w.-]+")`)

// slowStart is how long a pod may take without an error, for a large image on a slow line, or a migration in an init container.
const slowStart = 15 * time.Minute

// startup finds pods that have a node, but whose containers are not started.
func startup(c *Cluster) {
	for p := range c.undiagnosed {
		since := cmp.Or(p.condition(corev1.PodReady).LastTransitionTime, p.CreationTimestamp)
		running := slices.ContainsFunc(p.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.State.Running != nil })
		if p.Spec.NodeName == "" || running || !c.olderThan(moment, since) {
			continue
		}
		var e corev1.Event
		if p.condition(corev1.PodReadyToStartContainers).Status != corev1.ConditionTrue { // otherwise, it is past these errors
			e = c.Warning(p)
		}
		switch {
		case e.Reason == "FailedMount" || e.Reason == "FailedAttachVolume" || e.Reason == "FailedMapVolume":
			c.reportPod(p, since, critical.Problem("VolumeMountFailing", " cannot mount its "+cmp.Or(firstMatch(failedVolume, e.Message), "volumes"),
				"check that what the volume names exists, and can be reached from node "+p.Spec.NodeName).Quoting(e.Message)).needingClaimsOf(p).needing(disk(p.Spec.NodeName))
		case e.Reason != "" && e.Reason != "FailedScheduling" && e.Reason != "Unhealthy" && e.Reason != "NodeNotReady":
			c.reportPod(p, since, critical.Problem("PodCannotStart", " cannot be started on node "+p.Spec.NodeName, describe(p.ref)).Quoting(e.Message)).needing(disk(p.Spec.NodeName))
		case p.Status.Phase == corev1.PodPending && c.olderThan(slowStart, since):
			c.reportPod(p, since, warning.Problem("PodStartingSlowly", " is still waiting for an image or an init container", describe(p.ref)))
		}
	}
}
