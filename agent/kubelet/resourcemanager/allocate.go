package resourcemanager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/cpuset"

	"skiff/agent/kubelet/memorymanager"
	"skiff/agent/kubelet/topology"
)

// Devices allocates the devices of device plugins.
type Devices interface {
	// Hints returns on which of the nodes the container can get its devices, or the whole pod if it is nil. There is a list
	// for each resource whose plugin reports NUMA nodes.
	Hints(pod *corev1.Pod, c *corev1.Container, nodes topology.Mask) ([][]topology.Hint, error)
	// AllocateContainer allocates the devices that the container does not have yet, on these nodes if possible.
	AllocateContainer(ctx context.Context, pod *corev1.Pod, c *corev1.Container, nodes topology.Mask) error
}

// Allocate gives the pod's containers their CPUs, their memory and their devices, unless they have them already. If they
// cannot get the first two, or cannot be aligned, the error is a *topology.AdmissionError. Others come from the devices.
func (m *Manager) Allocate(ctx context.Context, pod *corev1.Pod, devices Devices) error {
	requests := m.cfg.requests(pod)
	if slices.Contains(m.Pods(), pod.UID) {
		return m.allocateDevices(ctx, pod, requests, devices)
	}
	hints, err := m.deviceHints(pod, nil, devices)
	if err != nil {
		return err
	}
	if cpus, memory := together(requests); cpus == 0 && len(memory) == 0 && len(hints) == 0 {
		return m.allocateDevices(ctx, pod, requests, devices)
	}
	if len(hints) > 0 {
		select {
		case m.aligning <- struct{}{}:
			defer func() { <-m.aligning }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	began := time.Now()
	err = m.admit(ctx, pod, requests, devices)
	m.finish(pod.UID, time.Since(began), err)
	return err
}

// admit decides for each container by itself, or for all at once. Nothing is locked while a device plugin works.
func (m *Manager) admit(ctx context.Context, pod *corev1.Pod, requests []request, devices Devices) error {
	size := 1
	if m.cfg.Topology.PodScope {
		size = len(requests)
	}
	for scope := range slices.Chunk(requests, size) {
		c := scope[0].container
		if m.cfg.Topology.PodScope {
			c = nil
		}
		hints, err := m.deviceHints(pod, c, devices)
		if err != nil {
			return err
		}
		if err := m.assign(pod.UID, scope, hints); err != nil {
			return err
		}
		if err := m.allocateDevices(ctx, pod, scope, devices); err != nil {
			return err
		}
	}
	return nil
}

// finish keeps and records the pod's assignments, or takes them back.
func (m *Manager) finish(pod types.UID, took time.Duration, err error) {
	m.mu.Lock()
	m.metrics.admitted(took, err)
	if p := m.pods[pod]; p != nil && err == nil {
		p.pending, m.unsaved = false, true
	} else {
		delete(m.pods, pod)
	}
	m.mu.Unlock()
	m.save()
	m.Resync()
}

func (m *Manager) deviceHints(pod *corev1.Pod, c *corev1.Container, devices Devices) ([][]topology.Hint, error) {
	if m.topology == nil {
		return nil, nil
	}
	return devices.Hints(pod, c, m.topology.Nodes())
}

func (m *Manager) allocateDevices(ctx context.Context, pod *corev1.Pod, requests []request, devices Devices) error {
	for _, r := range requests {
		m.mu.Lock()
		nodes := m.find(pod.UID, r.container.Name).Affinity
		m.mu.Unlock()
		if err := devices.AllocateContainer(ctx, pod, r.container, nodes); err != nil {
			return err
		}
	}
	return nil
}

// assign chooses the NUMA nodes for some containers, and their CPUs and memory there.
func (m *Manager) assign(pod types.UID, scope []request, deviceHints [][]topology.Hint) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pods[pod] == nil {
		m.pods[pod] = &podAssignments{pending: true}
	}
	hint, err := m.align(pod, scope, deviceHints)
	if err != nil {
		return err
	}
	for _, r := range scope {
		a, err := m.choose(pod, r, hint)
		if known := (*topology.AdmissionError)(nil); err != nil && !errors.As(err, &known) {
			err = &topology.AdmissionError{Reason: "UnexpectedAdmissionError", Message: fmt.Sprintf("Allocate failed due to %v, which is unexpected", err)}
		}
		if err != nil {
			return err
		}
		m.pods[pod].Containers = append(m.pods[pod].Containers, a)
	}
	return nil
}

// align merges the hints of all resources. m.mu must be held.
func (m *Manager) align(pod types.UID, scope []request, resources [][]topology.Hint) (topology.Hint, error) {
	if m.topology == nil {
		return topology.Hint{}, nil
	}
	cpus, memory := together(scope)
	if cpus > 0 {
		resources = append(resources, m.cpu.Hints(m.taken(), m.reusableCPUs(pod), cpus))
	}
	if len(memory) > 0 {
		// If there is not enough, choose reports that. Otherwise each type of memory has a vote, as in upstream.
		if hints := m.memory.Hints(m.usedMemory(pod), memory); len(hints) > 0 {
			resources = append(resources, slices.Repeat([][]topology.Hint{hints}, len(memory))...)
		}
	}
	hint, ok := m.topology.Merge(resources)
	if m.cfg.Topology.Policy == topology.SingleNUMANode {
		m.metrics.aligned(m.cfg.Topology.PodScope, numaNode, ok)
	}
	if !ok {
		return hint, &topology.AdmissionError{Reason: "TopologyAffinityError", Message: "Resources cannot be allocated with Topology locality"}
	}
	return hint, nil
}

// choose returns a container's assignment. m.mu must be held.
func (m *Manager) choose(pod types.UID, r request, hint topology.Hint) (assignment, error) {
	a := assignment{Name: r.container.Name, Init: r.init, Affinity: hint.Nodes}
	if r.cpus > 0 {
		cpus, err := m.cpu.Allocate(m.taken(), m.reusableCPUs(pod), r.cpus, hint.Nodes)
		m.metrics.cpus.count(err == nil)
		if m.cfg.CPU.FullCores {
			m.metrics.aligned(false, physicalCPU, err == nil)
		}
		if err != nil {
			return a, err
		}
		if m.cpu.ShareCache(cpus) {
			m.metrics.aligned(false, uncoreCache, true)
		}
		a.CPUs = cpus.List()
	}
	if len(r.memory) > 0 {
		nodes, err := m.memory.Allocate(m.usedMemory(pod), r.memory, hint)
		m.metrics.memory.count(err == nil)
		if err != nil {
			return a, err
		}
		a.Memory, a.MemoryNodes = r.memory, nodes
	}
	return a, nil
}

// reusableCPUs returns the CPUs that only init containers of the pod have so far. m.mu must be held.
func (m *Manager) reusableCPUs(pod types.UID) cpuset.CPUSet {
	reusable := cpuset.New()
	for _, a := range m.pods[pod].Containers {
		if a.Init {
			reusable = reusable.Union(cpuset.New(a.CPUs...))
		} else {
			reusable = reusable.Difference(cpuset.New(a.CPUs...))
		}
	}
	return reusable
}

// usedMemory returns the memory that the pod's next container cannot get. The memory of other pods' init containers counts
// as long as these pods exist, because they run again after a reboot. m.mu must be held.
func (m *Manager) usedMemory(pod types.UID) memorymanager.Usage {
	used := memorymanager.Usage{}
	for uid, p := range m.pods {
		byNodes := map[topology.Mask][]request{}
		for _, a := range p.Containers {
			if a.MemoryNodes == 0 {
				continue
			}
			r := request{init: a.Init, memory: a.Memory}
			if uid == pod && a.Init {
				r.memory = nil
			}
			byNodes[a.MemoryNodes] = append(byNodes[a.MemoryNodes], r)
		}
		for nodes, requests := range byNodes {
			_, memory := together(requests)
			used.Add(nodes, memory)
		}
	}
	return used
}
