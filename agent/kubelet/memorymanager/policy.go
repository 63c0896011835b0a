// Package memorymanager chooses the NUMA nodes from which a container gets its memory and its huge pages, like the
// Static policy of upstream's memory manager (KEP-1769). It has no state: the caller says what is in use.
//
// The kernel takes a container's pages from any of its nodes. So the memory is only guaranteed if a node serves either
// containers that have it alone, or containers that all have the same group of nodes.
package memorymanager

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"skiff/agent/kubelet/topology"
)

// Options are the settings of the memory manager.
type Options struct {
	// Static ties the memory of containers to NUMA nodes.
	Static bool
	// Reserved is what containers do not get, by NUMA node. If it has no memory, that is reserved on the first node.
	Reserved map[int]topology.Amounts
}

// Usage is what containers have, by their groups of NUMA nodes.
type Usage map[topology.Mask]topology.Amounts

// Add adds to what a group provides.
func (u Usage) Add(nodes topology.Mask, amounts topology.Amounts) {
	if u[nodes] == nil {
		u[nodes] = topology.Amounts{}
	}
	for name, n := range amounts {
		u[nodes][name] += n
	}
}

// Policy is the Static policy for one machine. It does not change.
type Policy struct {
	allocatable map[int]topology.Amounts
	// groups are the combinations of nodes, smaller ones first.
	groups     []topology.Mask
	withMemory topology.Mask
}

// New returns the policy. reserved is the memory of the whole machine that pods cannot request, in bytes.
func New(m *topology.Machine, o Options, reserved int64) (*Policy, error) {
	all, err := m.Mask()
	if err != nil {
		return nil, err
	}
	p := &Policy{allocatable: map[int]topology.Amounts{}, groups: all.Subsets()}
	for _, n := range m.Nodes {
		p.allocatable[n.ID] = maps.Clone(n.Memory)
		if n.Memory[corev1.ResourceMemory] > 0 {
			p.withMemory |= topology.MaskOf(n.ID)
		}
	}
	var sum int64
	for _, node := range slices.Sorted(maps.Keys(o.Reserved)) {
		if !p.withMemory.Has(node) {
			return nil, fmt.Errorf("this box has no memory on a NUMA node %d, only on %v", node, p.withMemory.IDs())
		}
		if err := p.reserve(node, o.Reserved[node]); err != nil {
			return nil, err
		}
		sum += o.Reserved[node][corev1.ResourceMemory]
	}
	if sum == 0 && p.withMemory != 0 {
		return p, p.reserve(p.withMemory.IDs()[0], topology.Amounts{corev1.ResourceMemory: reserved})
	}
	if sum != reserved {
		return nil, fmt.Errorf("the memory adds up to %s, but must be %s, the sum of kube-reserved, system-reserved and the hard eviction threshold", size(sum), size(reserved))
	}
	return p, nil
}

func (p *Policy) reserve(node int, amounts topology.Amounts) error {
	for name, n := range amounts {
		if have := p.allocatable[node][name]; n > have {
			return fmt.Errorf("cannot reserve %s of %s on NUMA node %d, which has %s", size(n), name, node, size(have))
		}
		p.allocatable[node][name] -= n
	}
	return nil
}

func size(n int64) string { return resource.NewQuantity(n, resource.BinarySI).String() }

// Allocatable returns what containers can get, by NUMA node. It must not be changed.
func (p *Policy) Allocatable() map[int]topology.Amounts { return p.allocatable }

// WithMemory returns the nodes that have memory. The kernel accepts no others in a cpuset.
func (p *Policy) WithMemory() topology.Mask { return p.withMemory }

// Hints returns the groups of nodes that can provide all that is wanted.
func (p *Policy) Hints(used Usage, want topology.Amounts) []topology.Hint {
	var hints []topology.Hint
	fewest := 0
	for _, nodes := range p.groups {
		if !p.Fits(nodes, nil, want) {
			continue
		}
		if fewest == 0 {
			fewest = nodes.Count()
		}
		if !splitsGroup(used, nodes) && p.Fits(nodes, used[nodes], want) {
			hints = append(hints, topology.Hint{Nodes: nodes, Preferred: nodes.Count() == fewest})
		}
	}
	return hints
}

// Fits reports whether the nodes have what is wanted in addition to what is used.
func (p *Policy) Fits(nodes topology.Mask, used, want topology.Amounts) bool {
	ids := nodes.IDs()
	for name, n := range want {
		free := -used[name]
		for _, id := range ids {
			free += p.allocatable[id][name]
		}
		if n > free {
			return false
		}
	}
	return true
}

// splitsGroup reports whether one of the nodes is in use as part of another group.
func splitsGroup(used Usage, nodes topology.Mask) bool {
	for group := range used {
		if group&nodes != 0 && group != nodes {
			return true
		}
	}
	return false
}

// Allocate returns the nodes for a container: those of the topology manager's hint, or the fewest that include them.
func (p *Policy) Allocate(used Usage, want topology.Amounts, hint topology.Hint) (topology.Mask, error) {
	if hint.Nodes != 0 && !splitsGroup(used, hint.Nodes) && p.Fits(hint.Nodes, used[hint.Nodes], want) {
		return hint.Nodes, nil
	}
	wider := slices.DeleteFunc(p.Hints(used, want), func(h topology.Hint) bool { return h.Nodes&hint.Nodes != hint.Nodes })
	switch {
	case len(wider) == 0 && hint.Nodes == 0:
		return 0, errors.New("[memorymanager] failed to get the default NUMA affinity, no NUMA nodes with enough memory is available")
	case len(wider) == 0:
		return 0, errors.New("[memorymanager] failed to find NUMA nodes to extend the current topology hint")
	}
	best := slices.MinFunc(wider, func(a, b topology.Hint) int { return topology.Narrower(a.Nodes, b.Nodes) })
	switch {
	case hint.Preferred && !best.Preferred && hint.Nodes == 0:
		return 0, errors.New("[memorymanager] failed to find the default preferred hint")
	case hint.Preferred && !best.Preferred:
		return 0, errors.New("[memorymanager] failed to find the extended preferred hint")
	}
	return best.Nodes, nil
}
