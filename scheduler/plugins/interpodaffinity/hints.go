package interpodaffinity

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"skiff/scheduler/framework"
)

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (p Plugin) IsSchedulableAfter(pod *framework.PodInfo, ev framework.ClusterEvent) bool {
	if ev.Action&framework.PodUpdated != 0 {
		return true // anti-affinity of existing pods may no longer match its labels
	}
	n, err := p.ownTerms(pod.Terms.Affinity, pod.Terms.AntiAffinity)
	if err != nil {
		return true
	}
	if old, now, ok := ev.Nodes(); ok {
		return ev.Action&(framework.NodeAdded|framework.NodeLabelsChanged) != 0 && n.nodeHelps(old, now)
	}
	old, now, _ := ev.Pods()
	switch {
	case ev.Action&framework.PodAssigned != 0:
		return matchesAll(n.affinity, now)
	case ev.Action&framework.PodDeleted != 0:
		return matchesAny(n.antiAffinity, old, nil) || matchesAny(framework.NewPodTerms(old).AntiAffinity, pod.Pod, p.labels(pod.Pod.Namespace))
	case ev.Action&framework.PodLabelsChanged != 0:
		return !matchesAll(n.affinity, old) && matchesAll(n.affinity, now) ||
			matchesAny(n.antiAffinity, old, nil) && !matchesAny(n.antiAffinity, now, nil)
	}
	return false
}

// nodeHelps reports whether a new or relabeled node may make the pod schedulable. old is nil for a
// new node. A node without the topology key satisfies anti-affinity but not affinity.
func (o *ownTerms) nodeHelps(old, now *corev1.Node) bool {
	if old == nil {
		return len(o.antiAffinity) > 0 || slices.ContainsFunc(o.affinity, func(t framework.AffinityTerm) bool {
			_, ok := now.Labels[t.TopologyKey]
			return ok
		})
	}
	moved := func(t framework.AffinityTerm, from, to *corev1.Node) bool {
		value, ok := to.Labels[t.TopologyKey]
		was, had := from.Labels[t.TopologyKey]
		return ok && (!had || was != value)
	}
	return slices.ContainsFunc(o.affinity, func(t framework.AffinityTerm) bool { return moved(t, old, now) }) ||
		slices.ContainsFunc(o.antiAffinity, func(t framework.AffinityTerm) bool { return moved(t, now, old) })
}
