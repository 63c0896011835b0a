// Package noderesources provides the plugins that compare a pod's requests with the nodes' free
// resources. Fit filters nodes and prefers the least allocated ones. BalancedAllocation prefers
// nodes on which the pod balances the use of CPU and memory.
package noderesources

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"skiff/scheduler/framework"
)

// Fit is the NodeResourcesFit plugin.
type Fit struct{}

// Name implements framework.Plugin.
func (Fit) Name() string { return "NodeResourcesFit" }

// Filter implements framework.FilterPlugin.
func (Fit) Filter(_ context.Context, state *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	lacking, unresolvable := insufficientResources(pod, node, deviceClasses(state, pod))
	if len(lacking) == 0 {
		return nil
	}
	code := framework.Unschedulable
	if unresolvable {
		code = framework.UnschedulableAndUnresolvable
	}
	return framework.NewStatus(code, lacking...)
}

// deviceClasses returns the pod's resources that DynamicResources can provide.
func deviceClasses(state *framework.CycleState, pod *framework.PodInfo) framework.DeviceClasses {
	if len(pod.Requests.Scalar) == 0 {
		return nil
	}
	return framework.Read[framework.DeviceClasses](state, framework.DeviceClassesKey)
}

// insufficientResources returns the resources that the node lacks. unresolvable reports whether
// even the empty node would lack them.
func insufficientResources(pod *framework.PodInfo, node *framework.NodeInfo, classes framework.DeviceClasses) (reasons []string, unresolvable bool) {
	if int64(len(node.Pods))+1 > node.Allocatable.Pods {
		reasons = append(reasons, "Too many pods")
	}
	check := func(name string, want, used, have int64) {
		if want > 0 && want > have-used {
			reasons = append(reasons, "Insufficient "+name)
			unresolvable = unresolvable || want > have
		}
	}
	want, used, have := &pod.Requests, &node.Requested, &node.Allocatable
	check("cpu", want.MilliCPU, used.MilliCPU, have.MilliCPU)
	check("memory", want.Memory, used.Memory, have.Memory)
	check("ephemeral-storage", want.EphemeralStorage, used.EphemeralStorage, have.EphemeralStorage)
	for name, amount := range want.Scalar {
		if !classes.Provide(name, node) {
			check(string(name), amount, used.Scalar[name], have.Scalar[name])
		}
	}
	return reasons, unresolvable
}

// Score prefers the nodes with the most free resources. CPU and memory have the same weight.
func (Fit) Score(_ context.Context, _ *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) (int64, *framework.Status) {
	cpu, cpuOK := leastAllocatedScore(pod.NonZero.MilliCPU+node.NonZero.MilliCPU, node.Allocatable.MilliCPU)
	memory, memoryOK := leastAllocatedScore(pod.NonZero.Memory+node.NonZero.Memory, node.Allocatable.Memory)
	switch {
	case cpuOK && memoryOK:
		return (cpu + memory) / 2, nil
	case cpuOK:
		return cpu, nil
	case memoryOK:
		return memory, nil
	}
	return 0, nil
}

// leastAllocatedScore returns the free share of capacity, scaled to MaxScore. It returns false if
// there is no capacity.
func leastAllocatedScore(used, capacity int64) (int64, bool) {
	if capacity == 0 {
		return 0, false
	}
	return max(0, (capacity-used)*framework.MaxScore/capacity), true
}

// Sign implements framework.SignPlugin.
func (Fit) Sign(state *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) any {
	return [...]any{&pod.Requests, &pod.NonZero, deviceClasses(state, pod)}
}

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (Fit) IsSchedulableAfter(pod *framework.PodInfo, ev framework.ClusterEvent) bool {
	switch {
	case ev.Action&(framework.PodUpdated|framework.PodDeleted|framework.PodScaledDown) != 0:
		return true
	case ev.Action&framework.DeviceClassChanged != 0:
		return len(pod.Requests.Scalar) > 0
	case ev.Action&(framework.NodeAdded|framework.NodeAllocatableChanged) != 0:
		node, ok := ev.New.(*corev1.Node)
		return ok && couldFit(pod, framework.NewResource(node.Status.Allocatable))
	}
	return false
}

func couldFit(pod *framework.PodInfo, have framework.Resource) bool {
	empty := &framework.NodeInfo{Allocatable: have}
	var classes framework.DeviceClasses
	for name := range pod.Requests.Scalar {
		if framework.MayBeDevice(name) { // a hint does not know whether there is a class
			if classes == nil {
				classes = framework.DeviceClasses{}
			}
			classes[name] = "unknown"
		}
	}
	reasons, _ := insufficientResources(pod, empty, classes)
	return len(reasons) == 0
}
