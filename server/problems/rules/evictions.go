package rules

import (
	"fmt"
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
				"raise its requests and limits, also for ephemeral-storage, or make it use less: "+describe(p.ref)).Quoting(p.Status.Message)).needing(room(p.Spec.NodeName))
		}
	}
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
