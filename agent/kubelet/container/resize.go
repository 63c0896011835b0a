package container

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// ResizedResources returns the settings that give a running container the CPU and memory of c. Its oom_score_adj stays as it
// is until it restarts, since that is a property of its processes.
func (n *Node) ResizedResources(pod *corev1.Pod, c *corev1.Container) *runtimeapi.LinuxContainerResources {
	const unlimited = -1 // in an update, 0 means that the value is kept
	r := n.resources(pod, c)
	r.HugepageLimits = nil // they cannot change, and containerd would add them to those that it has
	if n.EnforceCPULimits {
		r.CpuQuota = cmp.Or(r.CpuQuota, unlimited)
	}
	r.MemoryLimitInBytes = cmp.Or(r.MemoryLimitInBytes, unlimited)
	return r
}

// MaySwap reports whether a container may use swap space.
func (n *Node) MaySwap(pod *corev1.Pod, c *corev1.Container) bool {
	return n.Cgroups != nil && n.Cgroups.Unified() && n.swapLimit(pod, c) > 0 && n.Cgroups.LimitsSwap()
}
