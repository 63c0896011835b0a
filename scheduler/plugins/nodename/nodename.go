// Package nodename provides the plugin that restricts a pod with spec.nodeName to that node.
package nodename

import (
	"context"

	"skiff/scheduler/framework"
)

// Plugin is the NodeName plugin.
type Plugin struct{}

// Name implements framework.Plugin.
func (Plugin) Name() string { return "NodeName" }

// Filter implements framework.FilterPlugin.
func (Plugin) Filter(_ context.Context, _ *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	if want := pod.Pod.Spec.NodeName; want != "" && want != node.Node.Name {
		return framework.NewStatus(framework.UnschedulableAndUnresolvable, "node(s) didn't match the requested node name")
	}
	return nil
}

// Sign implements framework.SignPlugin.
func (Plugin) Sign(_ *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) any {
	return pod.Pod.Spec.NodeName
}

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (Plugin) IsSchedulableAfter(_ *framework.PodInfo, ev framework.ClusterEvent) bool {
	return ev.Action&framework.NodeAdded != 0
}
