package nft

import (
	"fmt"

	"github.com/google/nftables"
)

// maxUnused is the number of rules from which unused chains are removed. A few are kept, because a service
// that is scaled soon needs them again. But each new timeout or source range makes another one.
const maxUnused = 256

// release records that an entry no longer leads to a chain.
func (t *Table) release(chain string) {
	if t.jumps[chain]--; t.jumps[chain] <= 0 {
		delete(t.jumps, chain)
		t.unused += 1 + len(t.sourceRangeChains[chain])
	}
}

func (t *Table) removeUnusedChains() error {
	if t.unused < maxUnused {
		return nil
	}
	t.unused = 0
	remove := func(name string) {
		chain := &nftables.Chain{Table: t.table, Name: name}
		t.conn.FlushChain(chain)
		t.conn.DelChain(chain)
	}
	for name := range t.sourceRangeChains {
		if t.jumps[name] == 0 {
			delete(t.sourceRangeChains, name)
			remove(name)
		}
	}
	// Only other chains lead to those for internal traffic, so these come last.
	needed := map[serviceChain]bool{}
	for _, internal := range []bool{false, true} {
		for c := range t.serviceChains {
			switch name := c.chainName(); {
			case c.forInternalTraffic != internal:
			case t.jumps[name] > 0 || needed[c]:
				needed[c.internalChain()] = true
			default:
				delete(t.serviceChains, c)
				remove(name)
			}
		}
	}
	if err := t.commit(); err != nil {
		return fmt.Errorf("remove unused nftables chains: %w", err)
	}
	return nil
}
