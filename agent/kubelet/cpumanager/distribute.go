package cpumanager

import (
	"maps"
	"math"

	"k8s.io/utils/cpuset"

	"skiff/agent/kubelet/topology"
)

// maxTries limits the distributions that are compared. These are all for up to 9 NUMA nodes.
const maxTries = 1 << 15

// distribution is the search for how many CPUs to take from each NUMA node.
type distribution struct {
	// free counts the free CPUs of each node. n of them are needed, in multiples of unit.
	free    map[int]int
	n, unit int
	tries   int
	// best is the result so far. imbalance is the sum of the squares of the CPUs that it leaves free on each node, which is
	// smallest if these are equal.
	best      map[int]int
	imbalance int
}

// distribute chooses n of the free CPUs evenly from as few NUMA nodes as possible, in multiples of unit, so that the
// nodes have about as many left (KEP-2902). If that is impossible, it packs them.
func (p *Policy) distribute(free []topology.CPU, n, unit int) cpuset.CPUSet {
	if n%unit != 0 {
		return p.pack(free, n)
	}
	d := &distribution{free: count(free, byNode), n: n, unit: unit, imbalance: math.MaxInt}
	nodes := groups(free, p.nodeLevels()...)
	perNode := divideUp(divideUp(len(p.cpus), unit), len(count(p.cpus, byNode)))
	for size := divideUp(n/unit, perNode); size <= min(n/unit, len(nodes)) && d.best == nil; size++ {
		for some := range topology.Combinations(nodes, size) {
			if d.tries++; d.tries > maxTries {
				break
			}
			d.try(some)
		}
	}
	if d.best == nil {
		return p.pack(free, n)
	}
	chosen := cpuset.New()
	for node, share := range d.best {
		// The even share comes first, as a whole, and each further unit by itself.
		for step := d.even(len(d.best)); share > 0; share, step = share-step, unit {
			left := filter(free, func(c topology.CPU) bool { return c.Node == node && !chosen.Contains(c.ID) })
			chosen = chosen.Union(p.pack(left, step))
		}
	}
	return chosen
}

// even returns what each of so many nodes provides at least.
func (d *distribution) even(nodes int) int { return d.n / nodes / d.unit * d.unit }

// try takes the same number of CPUs from each of the nodes, and tries all ways to take the rest from some of them.
func (d *distribution) try(nodes []int) {
	even, shares := d.even(len(nodes)), map[int]int{}
	var roomy []int
	for _, node := range nodes {
		if d.free[node] < even {
			return
		}
		if shares[node] = even; d.free[node] >= even+d.unit {
			roomy = append(roomy, node)
		}
	}
	rest := d.n - even*len(nodes)
	if rest == 0 {
		d.compare(shares)
		return
	}
	for size := len(roomy); size > 0; size-- {
		for some := range topology.Combinations(roomy, size) {
			if d.tries++; d.tries > maxTries {
				return
			}
			if all := maps.Clone(shares); d.deal(all, some, rest) {
				d.compare(all)
			}
		}
	}
}

// deal adds rest to the shares of the nodes, a unit to each in turn, and reports whether they have enough.
func (d *distribution) deal(shares map[int]int, nodes []int, rest int) bool {
	for before := 0; rest > 0 && rest != before; {
		before = rest
		for _, node := range nodes {
			if rest > 0 && shares[node]+d.unit <= d.free[node] {
				shares[node] += d.unit
				rest -= d.unit
			}
		}
	}
	return rest == 0
}

func (d *distribution) compare(shares map[int]int) {
	imbalance := 0
	for node, free := range d.free {
		imbalance += (free - shares[node]) * (free - shares[node])
	}
	if imbalance < d.imbalance {
		d.best, d.imbalance = shares, imbalance
	}
}

func divideUp(a, b int) int { return (a + b - 1) / b }
