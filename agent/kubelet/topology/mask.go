package topology

import (
	"cmp"
	"iter"
	"math/bits"
)

const (
	maxNodes = 64
	// maxMasks limits the combinations of NUMA nodes that are considered. These are all for up to 10 nodes.
	maxMasks = 1024
)

// Mask is a set of NUMA nodes, with a bit for each ID.
type Mask uint64

// MaskOf returns the mask of the nodes. IDs that do not fit are left out.
func MaskOf[ID int | int64](ids ...ID) Mask {
	var m Mask
	for _, id := range ids {
		if id >= 0 && id < maxNodes {
			m |= 1 << id
		}
	}
	return m
}

// Count returns the number of nodes.
func (m Mask) Count() int { return bits.OnesCount64(uint64(m)) }

// Has reports whether the mask contains the node.
func (m Mask) Has(id int) bool { return m&MaskOf(id) != 0 }

// IDs returns the nodes in ascending order.
func (m Mask) IDs() []int {
	ids := make([]int, 0, m.Count())
	for ; m != 0; m &= m - 1 {
		ids = append(ids, bits.TrailingZeros64(uint64(m)))
	}
	return ids
}

// Narrower orders masks by their number of nodes, and then by the IDs, lower ones first.
func Narrower(a, b Mask) int { return cmp.Or(cmp.Compare(a.Count(), b.Count()), cmp.Compare(a, b)) }

// Subsets returns the combinations of the nodes, smaller ones first. Their number doubles with each node, so from
// the size on that would exceed maxMasks, it only returns those of consecutive nodes, which usually are close.
func (m Mask) Subsets() []Mask {
	ids := m.IDs()
	var out []Mask
	for size, combinations := 1, len(ids); size <= len(ids); size++ {
		if len(out)+combinations > maxMasks {
			for first := range len(ids) - size + 1 {
				out = append(out, MaskOf(ids[first:first+size]...))
			}
			continue
		}
		for some := range Combinations(ids, size) {
			out = append(out, MaskOf(some...))
		}
		combinations = combinations * (len(ids) - size) / (size + 1)
	}
	return out
}

// Combinations yields each way to choose size of the items, in the order of the items. It reuses the slice.
func Combinations(items []int, size int) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		chosen := make([]int, size)
		var fill func(place int, from []int) bool
		fill = func(place int, from []int) bool {
			if place == size {
				return yield(chosen)
			}
			for i := 0; i+size-place <= len(from); i++ {
				chosen[place] = from[i]
				if !fill(place+1, from[i+1:]) {
					return false
				}
			}
			return true
		}
		fill(0, items)
	}
}
