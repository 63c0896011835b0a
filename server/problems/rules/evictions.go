package rules

import (
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/health"
)

// evictions finds workloads whose pods are ended by their nodes again and again. Each is replaced, and looks healthy for a while.
func evictions(c *Cluster) {
	var recent []*pod
	earliest := map[health.Object]metav1.Time{}
	for _, o := range c.Pods {
		if o.Status.Phase != corev1.PodFailed || o.Status.Reason == "" || len(o.OwnerReferences) == 0 {
			continue
		}
		p := c.podOf(o)
		if ended := p.ended(); !c.olderThan(2*stable, ended) && p.workload.APIVersion != "batch/v1" {
			if other, ok := earliest[p.workload]; !ok || ended.Before(&other) {
				earliest[p.workload] = ended
			}
			recent = append(recent, p)
		}
	}
	for _, p := range recent {
		// Several replicas can go at once. It is a repetition if their successors do as well. Controllers delete those that
		// have ended within a minute as they replace them, so one that stays means a backoff.
		first, ended := earliest[p.workload], p.ended()
		successor := !p.CreationTimestamp.Before(&first) && ended.After(first.Time)
		backoff := ended.Sub(p.CreationTimestamp.Time) < time.Minute && c.olderThan(moment/2, ended)
		if (successor || backoff) && !c.olderThan(stable, ended) {
			c.reportPod(p, first, critical.Problem("PodsEvicted", fmt.Sprintf(" was evicted or rejected by node %s, like the one before", p.Spec.NodeName),
				evictionAdvice(p.Status)+": "+describe(p.ref)).Quoting(p.Status.Message)).needing(room(p.Spec.NodeName))
		}
	}
}

// evictionAdvice says what to do about a pod that its node has ended. More resources only help one that has run. A node under
// pressure also rejects new pods as Evicted, which only the message tells apart.
func evictionAdvice(s corev1.PodStatus) string {
	switch {
	case s.Reason == "Evicted" && !strings.HasPrefix(s.Message, "Pod was rejected"):
		return "raise its requests and limits, also for ephemeral-storage, or make it use less"
	case s.Reason == "Evicted":
		return "free what that node is short of, or run it on another node"
	case s.Reason == "OutOfpods":
		return "run fewer pods on that node, or raise its --max-pods"
	case strings.HasPrefix(s.Reason, "OutOf"):
		return "lower its requests, or run it on a node with more room"
	case s.Reason == "SysctlForbidden":
		return "remove the sysctl, or allow it on that node with --allowed-unsafe-sysctls"
	case s.Reason == "NodePorts":
		return "change its hostPort, or free that port on the node"
	case s.Reason == "NodeAffinity":
		return "make its nodeSelector and node affinity match the labels of that node, or remove its nodeName"
	}
	return "change what that node objects to, or run it on another node"
}

// ended returns about when a pod has failed. One that was rejected has no conditions.
func (p *pod) ended() metav1.Time {
	at := p.CreationTimestamp
	for _, c := range p.Status.Conditions {
		if c.LastTransitionTime.After(at.Time) {
			at = c.LastTransitionTime
		}
	}
	return at
}
