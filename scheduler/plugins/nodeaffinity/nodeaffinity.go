// Package nodeaffinity provides the plugin for node selectors and required and preferred node
// affinity.
package nodeaffinity

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"skiff/scheduler/framework"
)

// Plugin is the NodeAffinity plugin.
type Plugin struct{}

const name = "NodeAffinity"

// Name implements framework.Plugin.
func (Plugin) Name() string { return name }

// PreFilter skips the plugin for pods without requirements and returns the possible nodes if the
// requirements name them.
func (Plugin) PreFilter(_ context.Context, _ *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) (map[string]bool, *framework.Status) {
	required := requiredTerms(pod.Pod)
	if len(pod.Pod.Spec.NodeSelector) == 0 && required == nil {
		return nil, framework.NewStatus(framework.Skip)
	}
	if required == nil {
		return nil, nil
	}
	return namedNodes(required), nil
}

func requiredTerms(pod *corev1.Pod) *corev1.NodeSelector {
	if a := pod.Spec.Affinity; a != nil && a.NodeAffinity != nil {
		return a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	}
	return nil
}

// namedNodes returns the nodes that the terms select by metadata.name, or nil if a term selects
// none by name and so may match any node.
func namedNodes(s *corev1.NodeSelector) map[string]bool {
	names := map[string]bool{}
	for _, term := range s.NodeSelectorTerms {
		named := false
		for _, field := range term.MatchFields {
			if field.Key != "metadata.name" || field.Operator != corev1.NodeSelectorOpIn {
				continue
			}
			named = true
			for _, value := range field.Values {
				names[value] = true
			}
		}
		if !named {
			return nil
		}
	}
	return names
}

// Filter implements framework.FilterPlugin.
func (Plugin) Filter(_ context.Context, _ *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	match, err := pod.Affinity.Match(node.Node)
	if err != nil {
		return framework.NewStatus(framework.UnschedulableAndUnresolvable, err.Error())
	}
	if !match {
		return framework.NewStatus(framework.UnschedulableAndUnresolvable, "node(s) didn't match Pod's node affinity/selector")
	}
	return nil
}

// PreScore implements framework.PreScorePlugin.
func (Plugin) PreScore(_ context.Context, state *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot, _ []*framework.NodeInfo) *framework.Status {
	a := pod.Pod.Spec.Affinity
	if a == nil || a.NodeAffinity == nil || len(a.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution) == 0 {
		return framework.NewStatus(framework.Skip)
	}
	terms, err := nodeaffinity.NewPreferredSchedulingTerms(a.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution)
	if err != nil {
		return framework.AsStatus(err)
	}
	state.Write(name, terms)
	return nil
}

// Score returns the sum of the weights of the preferences that the node matches.
func (Plugin) Score(_ context.Context, state *framework.CycleState, _ *framework.PodInfo, node *framework.NodeInfo) (int64, *framework.Status) {
	return framework.Read[*nodeaffinity.PreferredSchedulingTerms](state, name).Score(node.Node), nil
}

// NormalizeScore implements framework.NormalizeScorePlugin.
func (Plugin) NormalizeScore(_ context.Context, _ *framework.CycleState, _ *framework.PodInfo, scores []int64) *framework.Status {
	framework.DefaultNormalizeScore(scores, false)
	return nil
}

// Sign implements framework.SignPlugin.
func (Plugin) Sign(_ *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) any {
	var affinity *corev1.NodeAffinity
	if a := pod.Pod.Spec.Affinity; a != nil {
		affinity = a.NodeAffinity
	}
	return [...]any{pod.Pod.Spec.NodeSelector, affinity}
}

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (Plugin) IsSchedulableAfter(pod *framework.PodInfo, ev framework.ClusterEvent) bool {
	if ev.Action&framework.PodUpdated != 0 {
		return true
	}
	node, ok := ev.New.(*corev1.Node)
	if ev.Action&(framework.NodeAdded|framework.NodeLabelsChanged) == 0 || !ok {
		return false
	}
	match, err := pod.Affinity.Match(node)
	return err == nil && match
}
