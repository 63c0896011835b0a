package container

import (
	"strconv"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/cgroup"
)

// resources returns a container's resource settings.
func (n *Node) resources(pod *corev1.Pod, c *corev1.Container) *runtimeapi.LinuxContainerResources {
	limits := c.Resources.Limits
	cpuLimit := limits.Cpu().MilliValue()
	memoryLimit := limits.Memory().Value()
	if r := pod.Spec.Resources; r != nil {
		if cpuLimit == 0 {
			cpuLimit = r.Limits.Cpu().MilliValue()
		}
		if memoryLimit == 0 {
			memoryLimit = r.Limits.Memory().Value()
		}
	}
	cpuRequest := cpuLimit
	if q, ok := c.Resources.Requests[corev1.ResourceCPU]; ok {
		cpuRequest = q.MilliValue()
	}
	out := &runtimeapi.LinuxContainerResources{
		CpuShares:          cgroup.MilliCPUToShares(cpuRequest),
		MemoryLimitInBytes: memoryLimit,
		OomScoreAdj:        oomScoreAdj(pod, c, n.MemoryCapacity),
	}
	if n.Cgroups == nil || n.Cgroups.LimitsHugepages() {
		out.HugepageLimits = hugepageLimits(pod, c, cgroup.HugepageSizes())
	}
	shares, quota := true, true
	if n.Cgroups != nil {
		shares, quota = n.Cgroups.LimitsCPU()
	}
	if !shares {
		out.CpuShares = 0 // runc would fail
	}
	if n.EnforceCPULimits && quota {
		out.CpuPeriod = cgroup.DefaultPeriod
		out.CpuQuota = cgroup.MilliCPUToQuota(cpuLimit, cgroup.DefaultPeriod)
		if n.cpuset(pod, c).Exclusive {
			out.CpuQuota = cgroup.NoQuota
		}
	}
	if n.Cgroups != nil && !n.Cgroups.LimitsMemory() {
		out.MemoryLimitInBytes = 0 // runc would fail
	} else if n.Cgroups != nil {
		n.limitMemory(pod, c, out, n.Cgroups.Unified(), n.Cgroups.LimitsSwap())
	}
	return out
}

// limitMemory sets what depends on the cgroup version. swap is true if the kernel can limit swap space.
func (n *Node) limitMemory(pod *corev1.Pod, c *corev1.Container, out *runtimeapi.LinuxContainerResources, unified, swap bool) {
	if !unified {
		if swap { // this limits memory and swap together
			out.MemorySwapLimitInBytes = out.MemoryLimitInBytes
		}
		return
	}
	// If a container runs out of memory, all its processes are killed together.
	out.Unified = map[string]string{"memory.oom.group": "1"}
	if swap {
		out.Unified["memory.swap.max"] = strconv.FormatInt(n.swapLimit(pod, c), 10)
	}
}

// SwapBehavior determines whether containers may use swap space.
type SwapBehavior string

// The values have the same names as in upstream's kubelet.
const (
	NoSwap      SwapBehavior = "NoSwap"
	LimitedSwap SwapBehavior = "LimitedSwap"
)

// swapLimit returns how much swap space a container may use on cgroup v2. With LimitedSwap, burstable
// containers get a share of the swap space that corresponds to their share of the memory (KEP-2400).
func (n *Node) swapLimit(pod *corev1.Pod, c *corev1.Container) int64 {
	request, limit := c.Resources.Requests.Memory(), c.Resources.Limits.Memory()
	if n.SwapBehavior != LimitedSwap || IsCritical(pod) || QOS(pod) != corev1.PodQOSBurstable || request.Cmp(*limit) == 0 ||
		n.MemoryCapacity <= 0 || request.Value() > n.MemoryCapacity {
		return 0
	}
	return int64(float64(request.Value()) / float64(n.MemoryCapacity) * float64(n.SwapCapacity))
}

// hugepageLimits returns a limit for each of the machine's page sizes. Pages that neither the container nor the
// pod requests are forbidden.
func hugepageLimits(pod *corev1.Pod, c *corev1.Container, sizes []string) []*runtimeapi.HugepageLimit {
	var ofPod map[string]int64
	if r := pod.Spec.Resources; r != nil {
		ofPod = cgroup.HugepageLimits(r.Limits)
	}
	own := cgroup.HugepageLimits(c.Resources.Limits)
	out := make([]*runtimeapi.HugepageLimit, 0, len(sizes))
	for _, size := range sizes {
		limit, ok := own[size]
		if !ok {
			limit = ofPod[size]
		}
		out = append(out, &runtimeapi.HugepageLimit{PageSize: size, Limit: uint64(limit)})
	}
	return out
}
