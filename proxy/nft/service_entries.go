package nft

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"skiff/proxy/service"
)

// transaction collects the elements to remove and add, to send few large messages per set.
type transaction struct {
	*Table
	removed, added map[*nftables.Set]messages
}

// messages holds the elements of one set, divided into messages.
type messages [][]nftables.SetElement

// chunk is the maximum number of elements in a message. An attribute is limited to 64 KiB.
const chunk = 400

func (m messages) add(e nftables.SetElement) messages {
	last := len(m) - 1
	switch {
	case last < 0:
		return messages{{e}}
	case len(m[last]) == chunk:
		return append(m, append(make([]nftables.SetElement, 0, chunk), e))
	default:
		m[last] = append(m[last], e)
		return m
	}
}

func (tx *transaction) remove(set *nftables.Set, key []byte) {
	if tx.removed == nil {
		tx.removed = map[*nftables.Set]messages{}
	}
	tx.removed[set] = tx.removed[set].add(nftables.SetElement{Key: key})
}

func (tx *transaction) add(set *nftables.Set, e nftables.SetElement) {
	if tx.added == nil {
		tx.added = map[*nftables.Set]messages{}
	}
	tx.added[set] = tx.added[set].add(e)
}

func (tx *transaction) change(c service.Change) {
	was, is := tx.serviceEntry(c.Frontend, c.Old), tx.serviceEntry(c.Frontend, c.New)
	tx.replaceEntry(c.Frontend, was, is)
	tx.changeLocalhostPort(c.Frontend, was.set != nil, is.set != nil)
	tx.replaceEntry(c.Frontend, tx.closedEntry(c.Frontend, c.Old), tx.closedEntry(c.Frontend, c.New))
	tx.replaceEntry(c.Frontend, tx.firewallEntry(c.Frontend, c.Old), tx.firewallEntry(c.Frontend, c.New))
	old, now := c.Old, c.New
	old = cmp.Or(old, &service.Backend{})
	now = cmp.Or(now, &service.Backend{})
	tx.changeEndpoints(c.Frontend, 0, old.Endpoints, now.Endpoints)
	tx.changeEndpoints(c.Frontend, internalIndex, old.Internal, now.Internal)
	tx.changeHairpin(old.LocalAddrs, now.LocalAddrs)
}

// mapEntry is a frontend's entry in a verdict map: the map, and the chain that it jumps to.
type mapEntry struct {
	set   *nftables.Set
	chain string
}

// serviceEntry returns the entry that forwards a frontend's packets. It is in the map nodeports for
// a node port, otherwise in services. If no packets are forwarded, it returns the zero mapEntry.
func (tx *transaction) serviceEntry(f service.Frontend, b *service.Backend) mapEntry {
	if b == nil || b.Action != service.Forward && len(b.Internal) == 0 {
		return mapEntry{}
	}
	set := tx.services
	if f.IsNodePort() {
		set = tx.nodePorts
	}
	return mapEntry{set, tx.ensureServiceChain(serviceChainOf(f, b))}
}

// closedEntry returns the entry that rejects or drops packets that were not forwarded.
func (tx *transaction) closedEntry(f service.Frontend, b *service.Backend) mapEntry {
	if b == nil || b.Action == service.Forward {
		return mapEntry{}
	}
	set := tx.closed
	if f.IsNodePort() {
		set = tx.closedNodePorts
	}
	if b.Action == service.Reject {
		return mapEntry{set, chainReject}
	}
	return mapEntry{set, chainDrop}
}

// firewallEntry returns the entry that checks the source of a frontend's packets. If all sources
// are accepted, as for node ports, it returns the zero mapEntry.
func (tx *transaction) firewallEntry(f service.Frontend, b *service.Backend) mapEntry {
	if b == nil || len(b.Sources) == 0 || f.IsNodePort() {
		return mapEntry{}
	}
	return mapEntry{tx.firewall, tx.ensureSourceRangeChain(b.Sources)}
}

// replaceEntry replaces a frontend's entry.
func (tx *transaction) replaceEntry(f service.Frontend, was, is mapEntry) {
	if was == is {
		return
	}
	key := serviceKey(f)
	if f.IsNodePort() {
		key = nodePortKey(f)
	}
	if was.set != nil {
		tx.remove(was.set, key)
		tx.release(was.chain)
	}
	if is.set != nil {
		tx.jumps[is.chain]++
		tx.add(is.set, nftables.SetElement{Key: key, VerdictData: &expr.Verdict{Kind: expr.VerdictGoto, Chain: is.chain}})
	}
}

// changeLocalhostPort opens or closes a node port on the node's loopback addresses.
func (tx *transaction) changeLocalhostPort(f service.Frontend, was, is bool) {
	switch {
	case !f.IsNodePort() || was == is:
	case was:
		tx.remove(tx.localhostPorts, nodePortKey(f))
	default:
		tx.add(tx.localhostPorts, nftables.SetElement{Key: nodePortKey(f)})
	}
}

// changeEndpoints replaces the endpoints that have changed at their index. first is the lowest
// index.
func (tx *transaction) changeEndpoints(f service.Frontend, first int, was, is []netip.AddrPort) {
	for i := range max(len(was), len(is)) {
		if i < len(was) && i < len(is) && was[i] == is[i] {
			continue
		}
		key := endpointKey(f, first+i)
		if i < len(was) {
			tx.remove(tx.endpoints, key)
		}
		if i < len(is) {
			tx.add(tx.endpoints, nftables.SetElement{Key: key, Val: endpointValue(is[i])})
		}
	}
}

// changeHairpin updates the set hairpin, which contains all local addresses of endpoints.
func (tx *transaction) changeHairpin(old, now []netip.Addr) {
	for _, a := range now {
		if tx.localAddrs[a]++; tx.localAddrs[a] == 1 {
			tx.add(tx.hairpin, nftables.SetElement{Key: hairpinKey(a)})
		}
	}
	for _, a := range old {
		if tx.localAddrs[a]--; tx.localAddrs[a] == 0 {
			delete(tx.localAddrs, a)
			tx.remove(tx.hairpin, hairpinKey(a))
		}
	}
}

// queue queues the collected changes: first the removals, then the additions.
func (tx *transaction) queue() error {
	for set, parts := range tx.removed {
		if err := tx.deleteElements(set, parts); err != nil {
			return err
		}
	}
	for set, parts := range tx.added {
		for _, part := range parts {
			if err := tx.conn.SetAddElements(set, part); err != nil {
				return fmt.Errorf("add to nftables set %s: %w", set.Name, err)
			}
		}
	}
	return nil
}

// deleteElements queues the removal of elements.
func (t *Table) deleteElements(set *nftables.Set, parts messages) error {
	for _, part := range parts {
		if err := t.conn.SetDeleteElements(set, part); err != nil {
			return fmt.Errorf("remove from nftables set %s: %w", set.Name, err)
		}
	}
	return nil
}
