package rules

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"skiff/internal/kube/volumes"
	"skiff/internal/protocol/health"
)

var lacking = pattern(`Insufficient ([\w./-]*\w)`)

// scheduling finds pods that get no node.
func scheduling(c *Cluster) {
	var tainted []*corev1.Node
	for _, n := range c.Nodes {
		if len(tainted) < maxObjects && slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return strings.HasPrefix(t.Key, "node.kubernetes.io/") }) {
			tainted = append(tainted, n)
		}
	}
	for p := range c.undiagnosed {
		switch scheduled := p.condition(corev1.PodScheduled); {
		case p.Spec.NodeName != "" || len(p.Spec.SchedulingGates) > 0:
		case scheduled.Status == corev1.ConditionFalse && c.olderThan(moment, scheduled.LastTransitionTime):
			f := c.reportPod(p, scheduled.LastTransitionTime, whyUnschedulable(c, p, scheduled.Message)).needingClaimsOf(p)
			f.Expected = p.Status.NominatedNodeName != ""
			for _, n := range tainted {
				if fits, _ := nodeaffinity.GetRequiredNodeAffinity(p.Pod).Match(n); fits && f.Name == "PodUnschedulable" {
					f.needing(room(n.Name))
					f.Expected = f.Expected || n.Spec.Unschedulable // it is drained
				}
			}
		case scheduled.Status == "" && c.olderThan(patience, p.CreationTimestamp):
			c.reportPod(p, p.CreationTimestamp, critical.Problem("PodUnschedulable", " is ignored by all schedulers", "check its schedulerName, and that this scheduler is running"))
		}
	}
}

func whyUnschedulable(c *Cluster, p *pod, message string) health.Problem {
	for name := range volumes.Claims(p.Pod) {
		if get(c.Claims, p.Namespace, name) == nil {
			return critical.Problem("ClaimMissing", " needs PVC "+asName(name)+", which does not exist", "if it was deleted, see `skiff volume list --deleted` before you create it; or correct its name")
		}
	}
	message, _, _ = strings.Cut(message, " preemption: ")
	cause, advice := " fits on no node", "check its nodeSelector, affinity, tolerations and volumes"
	if what := firstMatch(lacking, message); what != "" {
		cause, advice = cause+", because none has enough "+what+" left", "lower what it requests, or add a node"
	} else if strings.Contains(message, "were unschedulable") {
		advice = "a node is cordoned; when it may have pods again: skiff kubectl uncordon NODE"
	}
	return critical.Problem("PodUnschedulable", cause, advice).Quoting(message)
}
