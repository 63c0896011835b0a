// Package resourcemanager gives containers of guaranteed pods CPUs and memory of their own, on the same NUMA nodes as
// their devices. It does what upstream's CPU, memory and topology managers do together, with one record for all three.
// The packages cpumanager, memorymanager and topology make the choices. A node without such policies has no Manager.
//
//	m, err := resourcemanager.New(resourcemanager.Config{Options: options, Machine: machine, ...})
//	go m.Run(ctx)                    // moves running containers when the shared pool changes
//	err = m.Allocate(ctx, pod, devices) // before the pod starts
//	cpuset := m.Cpuset(pod.UID, "app")  // before each start of a container
//	m.Release(pod.UID)                  // when the pod has ended
package resourcemanager

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/cpuset"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/cpumanager"
	"skiff/agent/kubelet/memorymanager"
	"skiff/agent/kubelet/topology"
)

// Options are the policies. The zero value has none.
type Options struct {
	CPU      cpumanager.Options
	Memory   memorymanager.Options
	Topology topology.Options
}

// Any reports whether there is a policy.
func (o Options) Any() bool { return o.CPU.Static || o.Memory.Static || o.Topology.Aligns() }

// Config configures a Manager.
type Config struct {
	Options
	Machine *topology.Machine
	// Reserved is the CPU and the memory that pods cannot request.
	Reserved corev1.ResourceList
	// RecordFile is the file of the assignments.
	RecordFile string
	Runtime    Runtime
	Log        *slog.Logger
}

// Manager knows which CPUs and which memory the containers of a node have. It is safe for concurrent use.
type Manager struct {
	cfg Config
	// Each policy is nil if it is turned off.
	cpu      *cpumanager.Policy
	memory   *memorymanager.Policy
	topology *topology.Policy
	// changed wakes Run.
	changed chan struct{}
	// aligning is full while a pod gets devices whose place matters, so that no other one takes them after the decision.
	aligning chan struct{}
	// saving is held while the record is written.
	saving sync.Mutex

	mu   sync.Mutex
	pods map[types.UID]*podAssignments
	// unsaved is true if the record is out of date.
	unsaved bool
	metrics metrics
}

// podAssignments are the assignments of a pod's containers, in the order in which these start.
type podAssignments struct {
	Containers []assignment `json:"containers"`
	// pending is true until all containers have theirs.
	pending bool
}

// assignment is what a container has.
type assignment struct {
	Name string `json:"name"`
	// Init is true if the container ends before the next one starts, which can use the same resources.
	Init bool `json:"init,omitempty"`
	// Affinity is the topology manager's decision. Devices follow it when they are allocated again after a reboot.
	Affinity    topology.Mask    `json:"affinity,omitempty"`
	CPUs        []int            `json:"cpus,omitempty"`
	Memory      topology.Amounts `json:"memory,omitempty"`
	MemoryNodes topology.Mask    `json:"memoryNodes,omitempty"`
}

// New returns a Manager with the assignments of an earlier process. Its errors begin with the name of the setting that
// does not fit the machine.
func New(cfg Config) (*Manager, error) {
	m := &Manager{cfg: cfg, changed: make(chan struct{}, 1), aligning: make(chan struct{}, 1), pods: map[types.UID]*podAssignments{}, metrics: newMetrics()}
	var err error
	if cfg.CPU.Static {
		if m.cpu, err = cpumanager.New(cfg.Machine, cfg.CPU, cfg.Reserved.Cpu().MilliValue()); err != nil {
			return nil, fmt.Errorf("cpu-manager-policy: %w", err)
		}
	}
	if cfg.Memory.Static {
		if m.memory, err = memorymanager.New(cfg.Machine, cfg.Memory, cfg.Reserved.Memory().Value()); err != nil {
			return nil, fmt.Errorf("reserved-memory: %w", err)
		}
	}
	if cfg.Topology.Aligns() {
		if m.topology, err = topology.NewPolicy(cfg.Machine, cfg.Topology); err != nil {
			return nil, fmt.Errorf("topology-manager-policy: %w", err)
		}
	}
	if err := m.load(); err != nil {
		cfg.Log.Warn("cannot read which CPUs and memory containers have, they may get different ones", "err", err)
	}
	return m, nil
}

// Cpuset returns where a container runs.
func (m *Manager) Cpuset(pod types.UID, name string) container.Cpuset {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out container.Cpuset
	a := m.find(pod, name)
	if len(a.CPUs) > 0 {
		out.CPUs, out.Exclusive = cpuset.New(a.CPUs...).String(), true
	} else if m.cpu != nil {
		out.CPUs = m.cpu.Shared(m.taken()).String()
	}
	if a.MemoryNodes != 0 {
		out.Mems = cpuset.New((a.MemoryNodes & m.memory.WithMemory()).IDs()...).String()
	}
	return out
}

// find returns a container's assignment, an empty one if it has none. m.mu must be held.
func (m *Manager) find(pod types.UID, name string) assignment {
	if p := m.pods[pod]; p != nil {
		for _, a := range p.Containers {
			if a.Name == name {
				return a
			}
		}
	}
	return assignment{}
}

// taken returns the CPUs that containers have for themselves. m.mu must be held.
func (m *Manager) taken() cpuset.CPUSet {
	var ids []int
	for _, p := range m.pods {
		for _, a := range p.Containers {
			ids = append(ids, a.CPUs...)
		}
	}
	return cpuset.New(ids...)
}

// Pods returns the pods that have assignments.
func (m *Manager) Pods() []types.UID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.pods))
}

// Release frees the pod's CPUs and memory. The record is written in the background: if the process is killed before,
// the next one releases the pod again.
func (m *Manager) Release(pod types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.pods[pod]; p != nil {
		delete(m.pods, pod)
		m.unsaved = m.unsaved || !p.pending
		m.Resync()
	}
}
