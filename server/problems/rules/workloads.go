package rules

import (
	"fmt"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
)

// workloads finds those whose pods cannot be created, that have none, or whose rollout has stopped.
func workloads(c *Cluster) {
	for _, d := range c.Deployments {
		refused := first(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Type == appsv1.DeploymentReplicaFailure })
		stalled := first(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Reason == "ProgressDeadlineExceeded" })
		uncreated := first(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Reason == "ReplicaSetCreateError" })
		down := first(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Type == appsv1.DeploymentAvailable })
		if refused.Status == corev1.ConditionTrue {
			c.reportWorkload(d, refused.LastTransitionTime, podsRefused(refused.Message))
		} else if uncreated.Reason != "" {
			c.reportWorkload(d, uncreated.LastTransitionTime, warning.Problem("RolloutStalled", " gets no ReplicaSet for its pod template", describe(workload.Ref(d))).Quoting(uncreated.Message))
		} else if ref := workload.Ref(d); down.Status == corev1.ConditionFalse && c.olderThan(patience, down.LastTransitionTime) && len(c.users[ref]) == 0 {
			c.reportWorkload(d, down.LastTransitionTime, critical.Problem("PodsMissing", " has no pods", describe(ref)))
		} else if stalled.Reason != "" {
			c.reportWorkload(d, stalled.LastTransitionTime, warning.Problem("RolloutStalled", " is not completing its rollout",
				fmt.Sprintf("see its new pods, or go back: skiff kubectl rollout undo -n %s deployment/%s", d.Namespace, d.Name)))
		}
	}
	for _, s := range c.StatefulSets {
		if s.Status.Replicas < ptr.Deref(s.Spec.Replicas, 1) {
			checkCreation(c, s)
		}
	}
	for _, d := range c.DaemonSets {
		if d.Status.CurrentNumberScheduled < d.Status.DesiredNumberScheduled {
			checkCreation(c, d)
		}
	}
	for _, j := range c.Jobs {
		if j.Status.Active == 0 && len(j.Status.Conditions) == 0 {
			checkCreation(c, j)
		}
	}
}

func checkCreation(c *Cluster, o object) {
	if e := c.Warning(o); e.Reason == "FailedCreate" {
		c.reportWorkload(o, e.FirstTimestamp, podsRefused(e.Message))
	}
}

func podsRefused(message string) health.Problem {
	why, advice := "", "correct its pod template, or the policy that refuses it"
	switch {
	case strings.Contains(message, " quota: "):
		why, advice = ", because of a ResourceQuota", "change their requests and limits, or the quota"
	case strings.Contains(message, "violates PodSecurity"):
		why = ", because they violate the namespace's Pod Security Standard"
	case strings.Contains(message, "error looking up service account"):
		why, advice = ", because their ServiceAccount does not exist", "create it, or correct serviceAccountName"
	}
	return critical.Problem("PodsRefused", " cannot create its pods"+why, advice).Quoting(message)
}
