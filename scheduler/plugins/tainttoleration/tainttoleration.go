// Package tainttoleration provides the plugin that keeps pods off nodes with taints that they do
// not tolerate. It prefers nodes with the fewest untolerated PreferNoSchedule taints.
package tainttoleration

import (
	"context"

	v1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"

	"skiff/scheduler/framework"
)

// Plugin is the TaintToleration plugin.
type Plugin struct{}

// Name implements framework.Plugin.
func (Plugin) Name() string { return "TaintToleration" }

// Filter implements framework.FilterPlugin.
func (Plugin) Filter(_ context.Context, _ *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	if framework.HasUntoleratedTaint(node.Node, pod.Pod) {
		return framework.NewStatus(framework.UnschedulableAndUnresolvable, "node(s) had untolerated taint(s)")
	}
	return nil
}

// Score returns the number of PreferNoSchedule taints that the pod does not tolerate.
func (Plugin) Score(_ context.Context, _ *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) (int64, *framework.Status) {
	var count int64
	for i := range node.Node.Spec.Taints {
		taint := &node.Node.Spec.Taints[i]
		if taint.Effect == v1.TaintEffectPreferNoSchedule && !toleratesSoft(pod.Pod, taint) {
			count++
		}
	}
	return count, nil
}

// toleratesSoft reports whether the pod tolerates a PreferNoSchedule taint. It ignores tolerations
// for other effects.
func toleratesSoft(pod *v1.Pod, taint *v1.Taint) bool {
	for i := range pod.Spec.Tolerations {
		t := &pod.Spec.Tolerations[i]
		if t.Effect != "" && t.Effect != v1.TaintEffectPreferNoSchedule {
			continue
		}
		if t.ToleratesTaint(klog.Logger{}, taint, true) {
			return true
		}
	}
	return false
}

// NormalizeScore implements framework.NormalizeScorePlugin.
func (Plugin) NormalizeScore(_ context.Context, _ *framework.CycleState, _ *framework.PodInfo, scores []int64) *framework.Status {
	framework.DefaultNormalizeScore(scores, true)
	return nil
}

// Sign implements framework.SignPlugin.
func (Plugin) Sign(_ *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) any {
	return pod.Pod.Spec.Tolerations
}

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (Plugin) IsSchedulableAfter(pod *framework.PodInfo, ev framework.ClusterEvent) bool {
	if ev.Action&framework.PodUpdated != 0 {
		return true
	}
	node, ok := ev.New.(*v1.Node)
	return ok && ev.Action&(framework.NodeAdded|framework.NodeTaintsChanged) != 0 && !framework.HasUntoleratedTaint(node, pod.Pod)
}
