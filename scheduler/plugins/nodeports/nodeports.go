// Package nodeports provides the plugin that prevents conflicts between host ports of pods, and
// between pods and node components.
package nodeports

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"skiff/scheduler/framework"
)

// Plugin is the NodePorts plugin.
type Plugin struct {
	// Reserved contains host ports that node components use. Pods in the host network may declare
	// such a port; they could not listen on it anyway.
	Reserved []corev1.ContainerPort
}

// Name implements framework.Plugin.
func (Plugin) Name() string { return "NodePorts" }

// PreFilter implements framework.PreFilterPlugin.
func (p Plugin) PreFilter(_ context.Context, _ *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) (map[string]bool, *framework.Status) {
	if len(pod.Ports) == 0 {
		return nil, framework.NewStatus(framework.Skip)
	}
	for _, want := range pod.Ports {
		if !pod.Pod.Spec.HostNetwork && p.reserves(want) {
			return nil, framework.NewStatus(framework.UnschedulableAndUnresolvable,
				fmt.Sprintf("host port %d/%s is reserved for node components", want.Port, want.Protocol))
		}
	}
	return nil, nil
}

func (p Plugin) reserves(want framework.HostPort) bool {
	return slices.ContainsFunc(p.Reserved, func(r corev1.ContainerPort) bool { return r.HostPort == want.Port && r.Protocol == want.Protocol })
}

// Filter implements framework.FilterPlugin.
func (Plugin) Filter(_ context.Context, _ *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	if slices.ContainsFunc(pod.Ports, node.Ports.Conflicts) {
		return framework.NewStatus(framework.Unschedulable, "node(s) didn't have free ports for the requested pod ports")
	}
	return nil
}

// Sign implements framework.SignPlugin.
func (Plugin) Sign(_ *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) any {
	return pod.Ports
}

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (Plugin) IsSchedulableAfter(pod *framework.PodInfo, ev framework.ClusterEvent) bool {
	if ev.Action&framework.NodeAdded != 0 {
		return true
	}
	gone, ok := ev.Old.(*corev1.Pod)
	if ev.Action&framework.PodDeleted == 0 || !ok {
		return false
	}
	return slices.ContainsFunc(pod.Ports, framework.NewHostPorts(framework.NewPodInfo(gone).Ports).Conflicts)
}
