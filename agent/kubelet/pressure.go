package kubelet

import (
	"context"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/stats"
	"skiff/internal/host/memory"
)

const (
	// codeMemory is about what the code of Skiff and runc takes of the page cache, and startMemory what a start needs besides.
	codeMemory  = 64 << 20
	startMemory = 24 << 20
	// stalledPercent is the share of time without progress from which a box is saturated.
	stalledPercent = 30
)

// canStart implements pod.Config.CanStart.
func canStart(running int) bool {
	if m, err := stats.ReadMemory(); err == nil && m.Obtainable < codeMemory+uint64(running+1)*startMemory {
		return false
	}
	p := cgroup.ReadPressure()
	return p == nil || max(p.Memory.Full.Avg10, p.IO.Full.Avg10) < stalledPercent
}

// guardMemory protects Skiff's memory, and has evictions considered as soon as the box waits for memory.
func (k *Kubelet) guardMemory(ctx context.Context) error {
	// The rest is for the kernel, and for an administrator who logs in.
	amount := min(k.resources.reserved.Memory().Value()/4*3, k.resources.machine.memory/5*2)
	// Locked pages count as used. That is only worth it if the reservation is tight, or cannot be enforced.
	if (k.resources.machine.memory < 1<<30 || k.cgroups == nil || !k.cgroups.LimitsMemory()) && memory.LockCode() {
		amount = max(amount-codeMemory/2, 0) // the pages belong to whoever has read them first
	}
	protection := &cgroup.Protection{}
	if k.cgroups != nil {
		var err error
		if protection, err = k.cgroups.Protect(amount, k.cfg.Cgroup.Own); err == nil {
			err = protection.Apply()
		}
		if err != nil {
			k.log.Warn("cannot protect Skiff's memory from other programs", "err", err)
		}
	}
	if err := cgroup.WatchStalls(ctx, "memory", func() {
		_ = protection.Apply() // a failure was logged the first time
		k.eviction.CheckNow()
	}); err != nil {
		k.log.Debug("memory is only checked at intervals", "err", err)
	}
	<-ctx.Done()
	return protection.Undo()
}
