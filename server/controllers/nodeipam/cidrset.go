package nodeipam

import (
	"iter"
	"net/netip"
	"slices"
)

// cidrSet is a prefix divided into blocks of equal size.
type cidrSet struct {
	clusterCIDR  netip.Prefix
	nodeMaskSize int
}

// size returns the number of blocks.
func (c cidrSet) size() int { return 1 << (c.nodeMaskSize - c.clusterCIDR.Bits()) }

// nextFree returns the first block that does not overlap any prefix in taken.
func (c cidrSet) nextFree(taken []netip.Prefix) (netip.Prefix, bool) {
	used := make([]bool, c.size())
	for _, p := range taken {
		for i := range c.overlapping(p) {
			used[i] = true
		}
	}
	i := slices.Index(used, false)
	if i < 0 {
		return netip.Prefix{}, false
	}
	return c.block(i), true
}

// overlapping returns the indexes of the blocks that p overlaps. p may have another size than the
// blocks if it was assigned before the configuration changed.
func (c cidrSet) overlapping(p netip.Prefix) iter.Seq[int] {
	return func(yield func(int) bool) {
		if !p.Overlaps(c.clusterCIDR) {
			return
		}
		first, count := 0, c.size()
		if p.Bits() > c.clusterCIDR.Bits() {
			first = c.indexOf(p.Masked().Addr())
			count = 1 << max(0, c.nodeMaskSize-p.Bits())
		}
		for i := range count {
			if !yield(first + i) {
				return
			}
		}
	}
}

// indexOf returns the index of the block that contains the address.
func (c cidrSet) indexOf(a netip.Addr) (n int) {
	bytes := a.AsSlice()
	for at := c.clusterCIDR.Bits(); at < c.nodeMaskSize; at++ {
		n = n<<1 | int(bytes[at/8]>>(7-at%8)&1)
	}
	return n
}

// block returns the block with index n.
func (c cidrSet) block(n int) netip.Prefix {
	a := c.clusterCIDR.Addr().AsSlice()
	for bit := range c.nodeMaskSize - c.clusterCIDR.Bits() {
		if n>>bit&1 == 1 {
			at := c.nodeMaskSize - 1 - bit
			a[at/8] |= 1 << (7 - at%8)
		}
	}
	addr, _ := netip.AddrFromSlice(a)
	return netip.PrefixFrom(addr, c.nodeMaskSize)
}
