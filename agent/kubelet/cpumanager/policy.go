// Package cpumanager chooses the CPUs that a container gets for itself, like the static policy of upstream's CPU
// manager (KEP-3570). It has no state: the caller says which CPUs are taken.
//
//	p, err := cpumanager.New(machine, options, reservedMilliCPU)
//	hints := p.Hints(taken, reusable, 4)
//	cpus, err := p.Allocate(taken, reusable, 4, nodes)
//	others := p.Shared(taken.Union(cpus))
package cpumanager

import (
	"fmt"

	"k8s.io/utils/cpuset"

	"skiff/agent/kubelet/topology"
)

// Options are the settings of the CPU manager. The names in comments are those of upstream's policy options.
type Options struct {
	// Static gives containers CPUs of their own.
	Static bool
	// Reserved are the CPUs for the system. If it is empty, the policy chooses them.
	Reserved cpuset.CPUSet
	// FullCores rejects containers that would share a core with others (full-pcpus-only).
	FullCores bool
	// DistributeAcrossNUMA takes equally many CPUs from each NUMA node if one is not enough (distribute-cpus-across-numa).
	DistributeAcrossNUMA bool
	// StrictReservation keeps all containers off the reserved CPUs (strict-cpu-reservation).
	StrictReservation bool
	// AlignByCache prefers CPUs with the same last-level cache (prefer-align-cpus-by-uncorecache).
	AlignByCache bool
}

// Policy is the static policy for one machine. It does not change.
type Policy struct {
	options Options
	cpus    []topology.CPU
	all     cpuset.CPUSet
	// reservedCores are the reserved CPUs and the other threads of their cores.
	reserved, reservedCores cpuset.CPUSet
	// levels are NUMA nodes and sockets, the larger ones first.
	levels [2]level
	// threads is the number of CPUs per core.
	threads int
}

// New returns the policy. Unless the options name the reserved CPUs, it reserves milliCPU, rounded up.
func New(m *topology.Machine, o Options, milliCPU int64) (*Policy, error) {
	p := &Policy{options: o, cpus: m.CPUs, all: m.CPUSet(), reserved: o.Reserved, levels: [2]level{byNode, bySocket}}
	if len(count(m.CPUs, bySocket)) < len(count(m.CPUs, byNode)) {
		p.levels = [2]level{bySocket, byNode}
	}
	p.threads = len(m.CPUs) / max(len(count(m.CPUs, byCore)), 1)
	if p.reserved.IsEmpty() {
		n := int((milliCPU + 999) / 1000)
		if n < 1 || n > len(m.CPUs) {
			return nil, fmt.Errorf("between 1 and %d CPUs must be reserved on this box, not %d", len(m.CPUs), n)
		}
		p.reserved = p.take(p.all, n)
	}
	cores := count(p.only(p.reserved), byCore)
	p.reservedCores = setOf(filter(m.CPUs, func(c topology.CPU) bool { return cores[c.Core] > 0 }))
	return p, nil
}

// Allocatable returns the CPUs that containers can get for themselves.
func (p *Policy) Allocatable() cpuset.CPUSet { return p.all.Difference(p.reserved) }

// Shared returns the CPUs of all containers that have none of their own. They must run somewhere, so they get the
// reserved ones in spite of StrictReservation if all others are taken.
func (p *Policy) Shared(taken cpuset.CPUSet) cpuset.CPUSet {
	if left := p.Allocatable().Difference(taken); p.options.StrictReservation && !left.IsEmpty() {
		return left
	}
	return p.all.Difference(taken)
}

// Hints returns where n CPUs are available. reusable are the taken CPUs of the pod's init containers.
func (p *Policy) Hints(taken, reusable cpuset.CPUSet, n int) []topology.Hint {
	supplies := map[topology.Mask]topology.Supply{}
	for _, c := range p.cpus {
		s := supplies[topology.MaskOf(c.Node)]
		s.Total++
		if reusable.Contains(c.ID) {
			s.Owned++
		} else if !taken.Contains(c.ID) && !p.reserved.Contains(c.ID) {
			s.Free++
		}
		supplies[topology.MaskOf(c.Node)] = s
	}
	return topology.Hints(supplies, n)
}

// Allocate chooses n CPUs, as many as possible on the given NUMA nodes.
func (p *Policy) Allocate(taken, reusable cpuset.CPUSet, n int, nodes topology.Mask) (cpuset.CPUSet, error) {
	if err := p.checkFullCores(taken, n); err != nil {
		return cpuset.New(), err
	}
	free := p.Allocatable().Difference(taken).Union(reusable)
	near := setOf(filter(p.only(free), func(c topology.CPU) bool { return nodes.Has(c.Node) }))
	if near.Size() >= n {
		return p.take(near, n), nil
	}
	if free.Size() < n {
		return cpuset.New(), fmt.Errorf("not enough cpus available to satisfy request: requested=%d, available=%d", n-near.Size(), free.Size()-near.Size())
	}
	return near.Union(p.take(free.Difference(near), n-near.Size())), nil
}

func (p *Policy) checkFullCores(taken cpuset.CPUSet, n int) error {
	if !p.options.FullCores {
		return nil
	}
	var problem string
	if free := p.all.Difference(taken).Difference(p.reservedCores).Size(); n%p.threads != 0 {
		problem = fmt.Sprintf("requested %d cpus not multiple cpus per core = %d", n, p.threads)
	} else if n > free {
		problem = fmt.Sprintf("not enough free physical CPUs: available physical CPUs = %d, requested CPUs = %d, CPUs per core = %d", free, n, p.threads)
	} else {
		return nil
	}
	return &topology.AdmissionError{Reason: "SMTAlignmentError", Message: "SMT Alignment Error: " + problem}
}

// take chooses n of the free CPUs. There must be enough.
func (p *Policy) take(free cpuset.CPUSet, n int) cpuset.CPUSet {
	if !p.options.DistributeAcrossNUMA {
		return p.pack(p.only(free), n)
	}
	unit := 1
	if p.options.FullCores {
		unit = p.threads
	}
	return p.distribute(p.only(free), n, unit)
}

// PerNode counts the CPUs by their NUMA nodes.
func (p *Policy) PerNode(cpus cpuset.CPUSet) map[int]int { return count(p.only(cpus), byNode) }

// ShareCache reports whether the CPUs have the same last-level cache.
func (p *Policy) ShareCache(cpus cpuset.CPUSet) bool { return len(count(p.only(cpus), byCache)) == 1 }

func (p *Policy) only(set cpuset.CPUSet) []topology.CPU {
	return filter(p.cpus, func(c topology.CPU) bool { return set.Contains(c.ID) })
}
