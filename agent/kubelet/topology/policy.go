package topology

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// PolicyName says what happens to a pod whose resources cannot be aligned.
type PolicyName string

// The values have the same names as in upstream's kubelet.
const (
	// None does not align resources.
	None PolicyName = "none"
	// BestEffort admits all pods.
	BestEffort PolicyName = "best-effort"
	// Restricted rejects a pod that would need more NUMA nodes than on an idle machine.
	Restricted PolicyName = "restricted"
	// SingleNUMANode rejects a pod that would need more than one.
	SingleNUMANode PolicyName = "single-numa-node"
)

// DefaultMaxNUMANodes is upstream's default for Options.MaxNUMANodes.
const DefaultMaxNUMANodes = 8

// Options are the settings of the topology manager. The zero value aligns nothing.
type Options struct {
	Policy PolicyName
	// PodScope aligns all containers of a pod together, instead of each by itself.
	PodScope bool
	// PreferClosest chooses among equally many nodes by their distances (prefer-closest-numa-nodes).
	PreferClosest bool
	// MaxNUMANodes is the largest machine on which the policy works (max-allowable-numa-nodes; 0: the default).
	MaxNUMANodes int
}

// Aligns reports whether there is a policy.
func (o Options) Aligns() bool { return o.Policy != "" && o.Policy != None }

// Policy merges hints. It does not change.
type Policy struct {
	options Options
	nodes   []Node
	all     Mask
}

// NewPolicy returns the policy for a machine.
func NewPolicy(m *Machine, o Options) (*Policy, error) {
	if limit := cmp.Or(o.MaxNUMANodes, DefaultMaxNUMANodes); len(m.Nodes) > limit {
		return nil, fmt.Errorf("this box has %d NUMA nodes, more than %d; raise the option max-allowable-numa-nodes", len(m.Nodes), limit)
	}
	for _, n := range m.Nodes {
		if o.PreferClosest && len(n.Distances) != len(m.Nodes) {
			return nil, fmt.Errorf("the option prefer-closest-numa-nodes needs the distances of NUMA node %d, which the kernel does not report", n.ID)
		}
	}
	all, err := m.Mask()
	return &Policy{options: o, nodes: m.Nodes, all: all}, err
}

// Nodes returns all NUMA nodes.
func (p *Policy) Nodes() Mask { return p.all }

// Merge returns where to take the resources from, and whether the pod is admitted. It gets a list of hints for each
// resource whose place matters. An empty list means that the resource is not available. If the result has no nodes,
// any will do.
func (p *Policy) Merge(resources [][]Hint) (Hint, bool) {
	common := p.preferredByAll(resources)
	if p.options.Policy == SingleNUMANode {
		common = slices.DeleteFunc(common, func(m Mask) bool { return m.Count() > 1 })
		if len(resources) == 0 || slices.Contains(common, p.all) {
			return Hint{Preferred: true}, true
		}
	}
	if len(common) > 0 {
		return Hint{Nodes: slices.MinFunc(common, p.compare), Preferred: true}, true
	}
	if p.options.Policy != BestEffort {
		return Hint{}, false
	}
	return Hint{Nodes: p.compromise(resources)}, true
}

// preferredByAll returns the combinations of nodes that each resource prefers.
func (p *Policy) preferredByAll(resources [][]Hint) []Mask {
	if len(resources) == 0 {
		return []Mask{p.all}
	}
	votes := map[Mask]int{}
	var common []Mask
	for _, hints := range resources {
		for _, h := range hints {
			if !h.Preferred {
				continue
			}
			if votes[h.Nodes]++; votes[h.Nodes] == len(resources) {
				common = append(common, h.Nodes)
			}
		}
	}
	return common
}

// compromise returns the best intersection of one hint of each resource: one with as many nodes as the most
// demanding resource needs, or else the next smaller one, or else the next larger one. Upstream tries each choice of hints, which
// takes hours for a few resources on eight nodes. But few intersections are different, and only these are kept here.
func (p *Policy) compromise(resources [][]Hint) Mask {
	candidates, needed := []Mask{p.all}, 0
	for _, hints := range resources {
		if len(hints) == 0 {
			continue
		}
		next, fewest := map[Mask]bool{}, maxNodes
		for _, h := range hints {
			fewest = min(fewest, h.Nodes.Count())
			for _, c := range candidates {
				if c&h.Nodes != 0 {
					next[c&h.Nodes] = true
				}
			}
		}
		needed = max(needed, fewest)
		// The widest ones are most likely to intersect with the hints that follow.
		candidates = slices.SortedFunc(maps.Keys(next), Narrower)
		candidates = candidates[max(len(candidates)-maxMasks, 0):]
	}
	if len(candidates) == 0 {
		return p.all
	}
	miss := func(m Mask) int {
		if m.Count() > needed {
			return maxNodes + m.Count()
		}
		return needed - m.Count()
	}
	return slices.MinFunc(candidates, func(a, b Mask) int {
		if order := cmp.Compare(miss(a), miss(b)); order != 0 {
			return order
		}
		return p.compare(a, b)
	})
}

// compare orders masks, better ones first.
func (p *Policy) compare(a, b Mask) int {
	if !p.options.PreferClosest || p.options.Policy == SingleNUMANode || a.Count() != b.Count() {
		return Narrower(a, b)
	}
	return cmp.Or(cmp.Compare(p.distance(a), p.distance(b)), Narrower(a, b))
}

// distance returns the sum of the distances between all nodes in the mask.
func (p *Policy) distance(m Mask) (sum int) {
	for _, from := range p.nodes {
		if !m.Has(from.ID) {
			continue
		}
		for i, to := range p.nodes {
			if m.Has(to.ID) {
				sum += from.Distances[i]
			}
		}
	}
	return sum
}
