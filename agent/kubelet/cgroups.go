package kubelet

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
)

// ReservedCgroup is an existing cgroup with programs of the system, or with Skiff.
type ReservedCgroup struct {
	// Kind is "system" or "kube".
	Kind string
	// Path starts at the root of the hierarchy.
	Path string
	// Resources are its share of the CPUs, and its limits for memory and ResourcePIDs.
	Resources corev1.ResourceList
}

func (c ReservedCgroup) limits() cgroup.Resources {
	pids := c.Resources[ResourcePIDs]
	r := cgroup.Resources{Memory: c.Resources.Memory().Value(), PIDs: pids.Value()}
	if cpu, ok := c.Resources[corev1.ResourceCPU]; ok {
		r.CPUShares = cgroup.MilliCPUToShares(cpu.MilliValue())
	}
	return r
}

// makeCgroups creates the manager of cgroups, if the box has any.
func (k *Kubelet) makeCgroups() error {
	cfg, opts := k.cfg.Cgroup, k.cfg.Options
	cfg.NoCPULimits, cfg.PodMaxPIDs, cfg.HasExclusiveCPUs = opts.NoCPULimits, opts.PodMaxPIDs, opts.Policies.HasExclusiveCPUs
	var err error
	if k.cgroups, err = cgroup.New(cfg, k.log); err != nil {
		k.log.Warn("cannot use cgroups, pod resources are not limited", "err", err)
		return nil
	}
	for _, c := range opts.ReservedCgroups {
		if err := k.cgroups.CheckReserved(c.Path, c.limits()); err != nil {
			return fmt.Errorf("%s-reserved-cgroup: %w", c.Kind, err)
		}
	}
	return nil
}

// enforceNodeAllocatable limits all pods together to the node's allocatable resources.
func (k *Kubelet) enforceNodeAllocatable() {
	if k.cgroups == nil {
		return
	}
	limits := k.resources.cgroup()
	if used, limit, ok := k.podMemory(); ok && used >= limit {
		limits.Memory, k.limitPending = 0, true
	}
	if err := k.cgroups.Setup(limits); err != nil {
		k.events.node(corev1.EventTypeWarning, "FailedNodeAllocatableEnforcement", fmt.Sprintf("Failed to update Node Allocatable Limits: %v", err))
		k.log.Warn("cannot set up all pod cgroups", "err", err)
		return
	}
	if shares, quota := k.cgroups.LimitsCPU(); shares && !quota && !k.cfg.Options.NoCPULimits {
		k.log.Warn("CPU limits are not enforced, because the kernel lacks CONFIG_CFS_BANDWIDTH")
	}
	k.events.node(corev1.EventTypeNormal, "NodeAllocatableEnforced", "Updated Node Allocatable limit across pods")
}

// lowerMemoryLimit sets a limit that the running pods have exceeded, once evictions have made room. The kernel would
// have killed some of them, regardless of their priorities.
func (k *Kubelet) lowerMemoryLimit() {
	if !k.limitPending {
		return
	}
	if used, limit, ok := k.podMemory(); ok && used < limit {
		k.limitPending = k.cgroups.LimitPods(limit) != nil
	}
}

// enforceReserved limits the cgroups of the system to what is reserved for them.
func (k *Kubelet) enforceReserved() {
	if k.cgroups == nil {
		return
	}
	titles := map[string]string{"system": "System", "kube": "Kube"}
	for _, c := range k.cfg.Options.ReservedCgroups {
		if err := k.cgroups.LimitReserved(c.Path, c.limits()); err != nil {
			k.events.node(corev1.EventTypeWarning, "FailedNodeAllocatableEnforcement", fmt.Sprintf("Failed to enforce %s Reserved Cgroup Limits on %q: %v", titles[c.Kind], c.Path, err))
			k.log.Warn("cannot limit a cgroup to what is reserved for it", "cgroup", c.Path, "err", err)
			continue
		}
		k.events.node(corev1.EventTypeNormal, "NodeAllocatableEnforced", fmt.Sprintf("Updated limits on %s reserved cgroup %s", c.Kind, c.Path))
	}
}

// checkSwap tells the administrator if LimitedSwap has no effect.
func (k *Kubelet) checkSwap() {
	switch {
	case k.cfg.Options.SwapBehavior != container.LimitedSwap:
	case k.cgroups == nil || !k.cgroups.Unified() || !k.cgroups.LimitsSwap():
		k.log.Warn("LimitedSwap has no effect, it needs cgroup v2 and a kernel that accounts swap space")
	case k.resources.machine.swap == 0:
		k.log.Warn("LimitedSwap has no effect, this box has no swap space; restart skiff when it has some")
	}
}
