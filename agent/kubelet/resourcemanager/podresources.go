package resourcemanager

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	podresourcesv1 "k8s.io/kubelet/pkg/apis/podresources/v1"

	"skiff/agent/kubelet/topology"
)

// Container returns a container's own CPUs and memory for the pod resources API.
func (m *Manager) Container(pod types.UID, name string) (cpus []int64, memory []*podresourcesv1.ContainerMemory) {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.find(pod, name)
	return widen(a.CPUs), containerMemory(a.Memory, a.MemoryNodes.IDs()...)
}

// Allocatable returns all CPUs and memory that containers can get for themselves, for the pod resources API.
func (m *Manager) Allocatable() (cpus []int64, memory []*podresourcesv1.ContainerMemory) {
	if m.cpu != nil {
		cpus = widen(m.cpu.Allocatable().List())
	}
	if m.memory != nil {
		all := m.memory.Allocatable()
		for _, node := range slices.Sorted(maps.Keys(all)) {
			memory = append(memory, containerMemory(all[node], node)...)
		}
	}
	return cpus, memory
}

func widen(ids []int) (out []int64) {
	for _, id := range ids {
		out = append(out, int64(id))
	}
	return out
}

func containerMemory(amounts topology.Amounts, nodes ...int) (out []*podresourcesv1.ContainerMemory) {
	info := &podresourcesv1.TopologyInfo{}
	for _, id := range nodes {
		info.Nodes = append(info.Nodes, &podresourcesv1.NUMANode{ID: int64(id)})
	}
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		if amounts[name] > 0 {
			out = append(out, &podresourcesv1.ContainerMemory{MemoryType: string(name), Size: uint64(amounts[name]), Topology: info})
		}
	}
	return out
}
