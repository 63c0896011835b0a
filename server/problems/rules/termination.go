package rules

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
)

// termination finds what does not end although it should, and pods that have ended although nothing replaces them.
func termination(c *Cluster) {
	for _, o := range c.Pods {
		switch ended := o.DeletionTimestamp; { // that is when the grace period ends
		case ended != nil && c.olderThan(patience, *ended):
			c.reportPod(c.podOf(o), *ended, warning.Problem("PodStuckTerminating", " is stuck in Terminating", "check its node and its finalizers: "+describe(workload.Ref(o))).
				Quoting(strings.Join(o.Finalizers, ", "))).breaking(health.Core("Namespace", "", o.Namespace))
		case ended == nil && o.Status.Phase == corev1.PodFailed && len(o.OwnerReferences) == 0:
			f := c.reportPod(c.podOf(o), metav1.Time{}, warning.Problem("PodFailed", " has failed, and nothing starts it again", "read its logs, and then delete it").Quoting(o.Status.Message))
			if o.Status.Reason == "Evicted" {
				f.needing(room(o.Spec.NodeName))
			} else if slices.ContainsFunc(o.Status.ContainerStatuses, wasOutOfMemory) {
				f.Cause += ": it ran out of memory"
			}
		}
	}
	for _, n := range c.Namespaces {
		if n.DeletionTimestamp == nil || !c.olderThan(patience, *n.DeletionTimestamp) {
			continue
		}
		ref, why := workload.Ref(n), first(n.Status.Conditions, func(c corev1.NamespaceCondition) bool { return c.Status == corev1.ConditionTrue })
		f := c.report(ref, *n.DeletionTimestamp, warning.Problem("NamespaceStuckTerminating", ref.String()+" is stuck in Terminating",
			"bring back the controller of what is left in it: "+describe(ref)).Quoting(why.Message)).needing(ref)
		if why.Type == corev1.NamespaceDeletionDiscoveryFailure {
			f.needing(discovery)
		}
	}
}

func wasOutOfMemory(s corev1.ContainerStatus) bool {
	return s.State.Terminated != nil && s.State.Terminated.Reason == "OOMKilled"
}
