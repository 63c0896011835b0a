package cpumanager

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/utils/cpuset"

	"skiff/agent/kubelet/topology"
)

// level returns the ID of a CPU's core, cache, socket or NUMA node. The CPUs with the same one are a group.
type level func(topology.CPU) int

func byCore(c topology.CPU) int   { return c.Core }
func byCache(c topology.CPU) int  { return c.Cache }
func bySocket(c topology.CPU) int { return c.Socket }
func byNode(c topology.CPU) int   { return c.Node }

// count returns the sizes of the groups.
func count(cpus []topology.CPU, by level) map[int]int {
	sizes := map[int]int{}
	for _, c := range cpus {
		sizes[by(c)]++
	}
	return sizes
}

func filter(cpus []topology.CPU, keep func(topology.CPU) bool) []topology.CPU {
	return slices.DeleteFunc(slices.Clone(cpus), func(c topology.CPU) bool { return !keep(c) })
}

func group(cpus []topology.CPU, by level, id int) []topology.CPU {
	return filter(cpus, func(c topology.CPU) bool { return by(c) == id })
}

func setOf(cpus []topology.CPU) cpuset.CPUSet {
	ids := make([]int, len(cpus))
	for i, c := range cpus {
		ids[i] = c.ID
	}
	return cpuset.New(ids...)
}

// fullestFirst sorts free CPUs so that at each level, the group with the fewest of them comes first. Filling it up
// keeps the others free for large containers.
func fullestFirst(free []topology.CPU, levels ...level) []topology.CPU {
	sorted := slices.Clone(free)
	for _, by := range slices.Backward(levels) {
		sizes := count(free, by)
		slices.SortStableFunc(sorted, func(a, b topology.CPU) int {
			return cmp.Or(cmp.Compare(sizes[by(a)], sizes[by(b)]), cmp.Compare(by(a), by(b)))
		})
	}
	return sorted
}

// groups returns the IDs of the last level's groups, in the order of fullestFirst.
func groups(free []topology.CPU, levels ...level) []int {
	var ids []int
	by := levels[len(levels)-1]
	for _, c := range fullestFirst(free, levels...) {
		if !slices.Contains(ids, by(c)) {
			ids = append(ids, by(c))
		}
	}
	return ids
}

// nodeLevels returns the levels down to the NUMA nodes.
func (p *Policy) nodeLevels() []level {
	if len(count(p.cpus, bySocket)) < len(count(p.cpus, byNode)) {
		return []level{bySocket, byNode}
	}
	return []level{byNode}
}

// packing collects CPUs for one container.
type packing struct {
	*Policy
	free, chosen []topology.CPU
	missing      int
}

// pack chooses n of the free CPUs, in pieces that are as large as possible: whole sockets and NUMA nodes, caches, cores.
func (p *Policy) pack(free []topology.CPU, n int) cpuset.CPUSet {
	k := &packing{Policy: p, free: free, missing: n}
	k.addWhole(p.levels[0])
	k.addWhole(p.levels[0], p.levels[1])
	if p.options.AlignByCache {
		k.addFromCaches()
	}
	k.addWhole(p.levels[0], p.levels[1], byCore)
	k.add(fullestFirst(k.free, p.levels[0], p.levels[1], byCore)[:k.missing])
	return setOf(k.chosen)
}

func (k *packing) add(cpus []topology.CPU) {
	added := setOf(cpus)
	k.chosen = append(k.chosen, cpus...)
	k.free = filter(k.free, func(c topology.CPU) bool { return !added.Contains(c.ID) })
	k.missing -= len(cpus)
}

// addWhole adds groups of the last level that are completely free, and not larger than what is missing.
func (k *packing) addWhole(levels ...level) {
	by := levels[len(levels)-1]
	total, free := count(k.cpus, by), count(k.free, by)
	for _, id := range groups(k.free, levels...) {
		if free[id] == total[id] && total[id] <= k.missing {
			k.add(group(k.free, by, id))
		}
	}
}

// addFromCaches adds whole caches, and the rest if it fits into a single one.
func (k *packing) addFromCaches() {
	levels := append(k.nodeLevels(), byCache)
	size := len(k.cpus) / len(count(k.cpus, byCache))
	for _, id := range groups(k.free, levels...) {
		if k.missing >= size {
			k.addWhole(levels...)
		}
		if k.missing == 0 {
			return
		}
		// Only the cache's first cores are tried, and at most one of their threads may be left.
		free := group(k.free, byCache, id)
		cores := slices.Sorted(maps.Keys(count(free, byCore)))
		cores = cores[:min(len(cores), (k.missing+k.threads-1)/k.threads)]
		free = filter(free, func(c topology.CPU) bool { return slices.Contains(cores, c.Core) })
		if len(free) == k.missing || len(free) == k.missing+1 && k.missing%2 == 1 && k.threads > 1 {
			k.add(free[:k.missing])
			return
		}
	}
}
