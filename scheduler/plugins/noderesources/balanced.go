package noderesources

import (
	"context"
	"math"

	"skiff/scheduler/framework"
)

// BalancedAllocation is the NodeResourcesBalancedAllocation plugin.
type BalancedAllocation struct{}

// Name implements framework.Plugin.
func (BalancedAllocation) Name() string { return "NodeResourcesBalancedAllocation" }

// PreScore skips the plugin for a pod without requests, which does not change any node's balance.
func (BalancedAllocation) PreScore(_ context.Context, _ *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot, _ []*framework.NodeInfo) *framework.Status {
	if pod.Requests.MilliCPU == 0 && pod.Requests.Memory == 0 {
		return framework.NewStatus(framework.Skip)
	}
	return nil
}

// Score compares the node's balance with and without the pod. 75 means no change; a higher score
// means a better balance.
func (BalancedAllocation) Score(_ context.Context, _ *framework.CycleState, pod *framework.PodInfo, node *framework.NodeInfo) (int64, *framework.Status) {
	without := balance(&framework.Resource{}, node)
	with := balance(&pod.Requests, node)
	return framework.MaxScore/2 + (framework.MaxScore/2+with-without)/2, nil
}

// Sign implements framework.SignPlugin.
func (BalancedAllocation) Sign(_ *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) any {
	return [...]int64{pod.Requests.MilliCPU, pod.Requests.Memory}
}

// balance returns MaxScore if CPU and memory are used equally, and MaxScore/2 if one is fully used
// and the other not at all.
func balance(add *framework.Resource, node *framework.NodeInfo) int64 {
	cpu, cpuOK := fraction(node.Requested.MilliCPU+add.MilliCPU, node.Allocatable.MilliCPU)
	memory, memoryOK := fraction(node.Requested.Memory+add.Memory, node.Allocatable.Memory)
	deviation := 0.0
	if cpuOK && memoryOK {
		deviation = math.Abs(cpu-memory) / 2
	}
	return int64((1 - deviation) * float64(framework.MaxScore))
}

func fraction(used, capacity int64) (float64, bool) {
	if capacity == 0 {
		return 0, false
	}
	return min(1, float64(used)/float64(capacity)), true
}
