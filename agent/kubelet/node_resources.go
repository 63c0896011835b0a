package kubelet

import (
	"maps"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/eviction"
	"skiff/agent/kubelet/stats"
)

// ResourcePIDs are process IDs. They can be reserved, but are not part of a node's status.
const ResourcePIDs corev1.ResourceName = "pid"

// nodeResources computes the node's capacity and allocatable resources.
type nodeResources struct {
	machine machineInfo
	maxPods int
	// reserved are the resources that are not available to pods.
	reserved corev1.ResourceList
	// unenforced is true if the cgroup of all pods includes them nevertheless.
	unenforced bool
	// eviction has the thresholds below which pods are evicted.
	eviction eviction.Config
	// dir is a directory on the file system that counts as ephemeral storage.
	dir string
}

// capacity returns the node's total resources.
func (n *nodeResources) capacity() corev1.ResourceList {
	out := corev1.ResourceList{
		corev1.ResourceCPU:    *resource.NewQuantity(int64(n.machine.cpus), resource.DecimalSI),
		corev1.ResourceMemory: *resource.NewQuantity(n.machine.memory, resource.BinarySI),
		corev1.ResourcePods:   *resource.NewQuantity(int64(n.maxPods), resource.DecimalSI),
	}
	var st unix.Statfs_t
	if err := unix.Statfs(n.dir, &st); err == nil {
		out[corev1.ResourceEphemeralStorage] = *resource.NewQuantity(int64(st.Blocks)*int64(st.Bsize), resource.BinarySI)
	}
	maps.Copy(out, n.machine.hugepages)
	return out
}

// allocatable returns the resources that pods may request: what they may use, without what has to stay free, or pods would be
// evicted.
func (n *nodeResources) allocatable() corev1.ResourceList {
	out, capacity := n.usable(), n.capacity()
	for name, signal := range map[corev1.ResourceName]eviction.Signal{
		corev1.ResourceMemory: eviction.MemoryAvailable, corev1.ResourceEphemeralStorage: eviction.NodeFsAvailable,
	} {
		if have, ok := out[name]; ok {
			total := capacity[name]
			out[name] = *resource.NewQuantity(max(have.Value()-n.eviction.Reserved(signal, total.Value()), 0), resource.BinarySI)
		}
	}
	return out
}

// usable returns the capacity without reserved resources.
func (n *nodeResources) usable() corev1.ResourceList {
	out := n.capacity()
	memory := out[corev1.ResourceMemory]
	for name, q := range n.machine.hugepages {
		if !q.IsZero() && strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix) {
			memory.Sub(q)
		}
	}
	out[corev1.ResourceMemory] = memory
	for name, q := range n.reserved {
		have, ok := out[name]
		if !ok {
			continue
		}
		have.Sub(q)
		if have.Sign() < 0 {
			have = resource.Quantity{Format: have.Format}
		}
		out[name] = have
	}
	return out
}

// cgroup returns the limits for all pods together.
func (n *nodeResources) cgroup() cgroup.Resources {
	out, all := n.capacity(), stats.MaxThreads()
	pids := podPIDs(all)
	if !n.unenforced {
		out = n.usable()
		if reserved, ok := n.reserved[ResourcePIDs]; ok && all > 0 {
			pids = max(all-reserved.Value(), 1)
		}
	}
	return cgroup.Resources{CPUShares: cgroup.MilliCPUToShares(out.Cpu().MilliValue()), Memory: out.Memory().Value(), PIDs: pids, Hugepages: cgroup.HugepageLimits(out)}
}

// podPIDs returns how many of all processes and threads the pods together may have by default. The rest is
// reserved for the machine. Otherwise, nobody could log in to stop a pod that uses them all up.
func podPIDs(all int64) int64 { return all - max(all/10, min(all/2, 512)) }
