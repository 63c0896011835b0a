package kubelet

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"skiff/agent/kubelet/eviction"
	"skiff/agent/kubelet/pod"
	"skiff/agent/kubelet/resourcemanager"
	"skiff/agent/kubelet/topology"
	"skiff/internal/files/atomicfile"
)

// makeResourceManager creates the manager of exclusive CPUs and memory, if there is a policy for them.
func (k *Kubelet) makeResourceManager() error {
	opts, file := k.cfg.Options.Policies, filepath.Join(k.cfg.DataDir, "assignments.json")
	if !opts.Any() {
		// Pods may be resized until there is a policy again.
		if err := atomicfile.Remove(file); err != nil {
			k.log.Warn("cannot forget which CPUs and memory containers had", "err", err)
		}
		if opts.CPU.Reserved.IsEmpty() {
			return nil
		}
	}
	machine, err := k.readTopology()
	if err != nil {
		return err
	}
	if !opts.CPU.Reserved.IsSubsetOf(machine.CPUSet()) {
		return fmt.Errorf("reserved-cpus: this box only has the CPUs %s", machine.CPUSet())
	}
	if opts.CPU.Static || !opts.CPU.Reserved.IsEmpty() {
		// This process is often confined to the reserved CPUs, and then counts only these.
		k.resources.machine.cpus = len(machine.CPUs)
	}
	if !opts.Any() {
		return nil
	}
	reserved := k.resources.reserved
	memory := reserved.Memory().Value() + k.resources.eviction.Reserved(eviction.MemoryAvailable, k.resources.machine.memory)
	k.resourceManager, err = resourcemanager.New(resourcemanager.Config{
		Options: opts, Machine: machine, RecordFile: file, Runtime: k.deps.Runtime, Log: k.log,
		Reserved: corev1.ResourceList{corev1.ResourceCPU: *reserved.Cpu(), corev1.ResourceMemory: *resource.NewQuantity(memory, resource.BinarySI)},
	})
	return err
}

// readTopology returns the CPUs and the memory that pods can be given.
func (k *Kubelet) readTopology() (*topology.Machine, error) {
	machine, err := topology.Read("/sys", k.resources.capacity())
	if err != nil {
		return nil, fmt.Errorf("kubelet: %w", err)
	}
	err = errors.New("this box has no cgroups")
	if k.cgroups != nil {
		cpus, mems, missing := k.cgroups.Cpuset()
		if err = missing; err == nil {
			machine.Restrict(cpus, mems)
		}
	}
	switch opts := k.cfg.Options.Policies; {
	case err != nil && opts.CPU.Static:
		return nil, fmt.Errorf("cpu-manager-policy: %w", err)
	case err != nil && opts.Memory.Static:
		return nil, fmt.Errorf("memory-manager-policy: %w", err)
	}
	return machine, nil
}

// withResourceManager adds the policies to the configuration of the pods' manager.
func (k *Kubelet) withResourceManager(cfg pod.Config) pod.Config {
	m, started := k.resourceManager, cfg.Started
	if m == nil {
		return cfg
	}
	cfg.ResourceManager, cfg.Node.Cpuset = withDevices{m, k.devices}, m.Cpuset
	cfg.StaticCPUPolicy, cfg.StaticMemoryPolicy = k.cfg.Options.Policies.CPU.Static, k.cfg.Options.Policies.Memory.Static
	cfg.Started = func(id, logPath string) {
		started(id, logPath)
		m.Resync()
	}
	return cfg
}

// withDevices implements pod.ResourceManager.
type withDevices struct {
	*resourcemanager.Manager
	devices resourcemanager.Devices
}

func (m withDevices) Allocate(ctx context.Context, p *corev1.Pod) error {
	return m.Manager.Allocate(ctx, p, m.devices)
}
