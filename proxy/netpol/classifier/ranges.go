package classifier

import (
	"cmp"
	"net/netip"
	"slices"
)

// Range is an inclusive range.
type Range[T any] struct{ First, Last T }

// point is a value with neighbours, like netip.Addr. The largest value has an invalid successor.
type point[T any] interface {
	comparable
	Compare(T) int
	Next() T
	Prev() T
	IsValid() bool
}

// Port is an IANA protocol number and a port number.
type Port uint32

// PortOf returns the Port for a protocol, which is not 0, and a number.
func PortOf(protocol uint8, number uint16) Port { return Port(protocol)<<16 | Port(number) }

// Protocol returns the protocol's number.
func (p Port) Protocol() uint8 { return uint8(p >> 16) }

// Number returns the port's number.
func (p Port) Number() uint16 { return uint16(p) }

// Compare orders ports by protocol and number.
func (p Port) Compare(other Port) int { return cmp.Compare(p, other) }

// Next returns the next port of the protocol, or an invalid one.
func (p Port) Next() Port {
	if p.Number() == 1<<16-1 {
		return 0
	}
	return p + 1
}

// Prev returns the previous port.
func (p Port) Prev() Port { return p - 1 }

// IsValid reports whether p has a protocol.
func (p Port) IsValid() bool { return p.Protocol() != 0 }

// everyone has all addresses of both families.
var everyone = []Range[netip.Addr]{rangeOf(netip.MustParsePrefix("0.0.0.0/0")), rangeOf(netip.MustParsePrefix("::/0"))}

func rangeOf(p netip.Prefix) Range[netip.Addr] {
	last := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(last); bit++ {
		last[bit/8] |= 0x80 >> (bit % 8)
	}
	addr, _ := netip.AddrFromSlice(last)
	return Range[netip.Addr]{p.Masked().Addr(), addr}
}

// merge sorts ranges in place, and joins those that overlap or touch.
func merge[T point[T]](ranges []Range[T]) []Range[T] {
	slices.SortFunc(ranges, func(a, b Range[T]) int { return a.First.Compare(b.First) })
	out := ranges[:0]
	for _, r := range ranges {
		n := len(out) - 1
		switch {
		case n < 0 || r.First.Compare(out[n].Last) > 0 && r.First != out[n].Last.Next():
			out = append(out, r)
		case r.Last.Compare(out[n].Last) > 0:
			out[n].Last = r.Last
		}
	}
	return out
}

// contains reports whether a value is in one of the ranges, which merge has returned.
func contains[T point[T]](ranges []Range[T], v T) bool {
	i, _ := slices.BinarySearchFunc(ranges, v, func(r Range[T], v T) int { return r.Last.Compare(v) })
	return i < len(ranges) && ranges[i].First.Compare(v) <= 0
}

// subtract returns the addresses of a prefix that are in none of the exceptions.
func subtract(p netip.Prefix, except []netip.Prefix) (rest []Range[netip.Addr]) {
	var holes []Range[netip.Addr]
	for _, e := range except {
		if e.Overlaps(p) {
			holes = append(holes, rangeOf(e))
		}
	}
	r := rangeOf(p)
	for _, hole := range merge(holes) {
		if hole.First.Compare(r.First) > 0 {
			rest = append(rest, Range[netip.Addr]{r.First, hole.First.Prev()})
		}
		if hole.Last.Compare(r.Last) >= 0 {
			return rest
		}
		r.First = hole.Last.Next()
	}
	return append(rest, r)
}

// partition splits the values of several lists, each from merge, into ranges in which the same lists contain them. It
// returns the branches to the chains that next returns for the ascending indexes of those lists, except where that is nil.
func partition[T point[T]](lists [][]Range[T], b *budget, next func(indexes []int) *Chain) (branches []Branch[T]) {
	var active []int
	var from T
	emit := func(to T) {
		if len(active) == 0 || !from.IsValid() || from.Compare(to) > 0 || !b.spend(len(active)) {
			return
		}
		chain, n := next(active), len(branches)-1
		switch {
		case chain == nil:
		case n >= 0 && branches[n].Next.Name == chain.Name && branches[n].Last.Next() == from:
			branches[n].Last = to
		case b.spend(branchCost):
			branches = append(branches, Branch[T]{Range[T]{from, to}, chain})
		}
	}
	for _, e := range edges(lists, b) {
		i, _ := slices.BinarySearch(active, e.list)
		if e.last {
			emit(e.at)
			active, from = slices.Delete(active, i, i+1), e.at.Next()
			continue
		}
		if e.at != from {
			emit(e.at.Prev())
		}
		active, from = slices.Insert(active, i, e.list), e.at
	}
	return branches
}

// edge is the first or the last value of a range in a list.
type edge[T any] struct {
	at   T
	last bool
	list int
}

// edges returns them in ascending order. At the same value, ranges begin before others end.
func edges[T point[T]](lists [][]Range[T], b *budget) (all []edge[T]) {
	for i, list := range lists {
		if !b.spend(edgeCost * len(list)) {
			return nil
		}
		for _, r := range list {
			all = append(all, edge[T]{r.First, false, i}, edge[T]{r.Last, true, i})
		}
	}
	slices.SortFunc(all, func(a, b edge[T]) int {
		switch order := a.at.Compare(b.at); {
		case order != 0:
			return order
		case a.last == b.last:
			return cmp.Compare(a.list, b.list)
		case a.last:
			return 1
		}
		return -1
	})
	return all
}
