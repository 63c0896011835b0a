package nft

import (
	"errors"
	"slices"
	"strconv"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"skiff/internal/protocol/networkpolicy"
	"skiff/proxy/netpol/classifier"
)

const (
	// maxComparisons is the number of ranges up to which a rule for each is as fast as a map.
	maxComparisons = 3
	// intervalsPerMessage keeps a message below netlink's limit of 64 KiB for an attribute, even with the longest names.
	intervalsPerMessage = 128
)

// lookup is the part of a chain that branches on one field of a packet.
type lookup struct {
	// name is that of the map, if one is needed.
	name    string
	keyType nftables.SetDatatype
	// only matches the packets that have the field.
	only      []expr.Any
	base      expr.PayloadBase
	offset    uint32
	intervals []interval
}

// interval is an inclusive range of big-endian values. after follows last, and is nil if there is no such value.
type interval struct {
	first, last, after []byte
	next               *classifier.Chain
}

// lookups returns one for each family of a chain's peers, and for each protocol of its ports.
func lookups(c *classifier.Chain) (list []lookup) {
	add := func(name string, create func() lookup, i interval) {
		if len(list) == 0 || list[len(list)-1].name != name {
			list = append(list, create())
			list[len(list)-1].name = name
		}
		list[len(list)-1].intervals = append(list[len(list)-1].intervals, i)
	}
	for _, b := range c.Peers {
		f := familyOf(b.First)
		add(c.Name+f.suffix(), func() lookup {
			offset := [2]uint32{networkpolicy.Ingress: f.saddr, networkpolicy.Egress: f.daddr}[c.Direction]
			return lookup{keyType: f.addrType, only: f.is(), base: expr.PayloadBaseNetworkHeader, offset: offset}
		}, interval{b.First.AsSlice(), b.Last.AsSlice(), b.Last.Next().AsSlice(), b.Next})
	}
	for _, b := range c.Ports {
		protocol := b.First.Protocol()
		add(c.Name+"-"+strconv.Itoa(int(protocol)), func() lookup {
			return lookup{keyType: nftables.TypeInetService, only: metaIs(expr.MetaKeyL4PROTO, protocol), base: expr.PayloadBaseTransportHeader, offset: 2}
		}, interval{portKey(b.First), portKey(b.Last), portKey(b.Last.Next()), b.Next})
	}
	return list
}

func portKey(p classifier.Port) []byte {
	if !p.IsValid() {
		return nil
	}
	return binaryutil.BigEndian.PutUint16(p.Number())
}

func goToChain(c *classifier.Chain) *expr.Verdict {
	return &expr.Verdict{Kind: expr.VerdictGoto, Chain: c.Name}
}

// ensureChain adds a chain and all that it leads to, unless the kernel has them, and records them in used.
func (t *PolicyTable) ensureChain(c *classifier.Chain, used map[string]*classifier.Chain) (err error) {
	if used[c.Name] != nil {
		return nil
	}
	used[c.Name] = c
	c.Children(func(child *classifier.Chain) { err = errors.Join(err, t.ensureChain(child, used)) })
	if err != nil || t.chains[c.Name] != nil {
		return err
	}
	var rules [][]expr.Any
	for _, tier := range c.Tiers {
		rules = append(rules, jump(tier.Name))
	}
	for _, l := range lookups(c) {
		more, err := t.lookupRules(l)
		if err != nil {
			return err
		}
		rules = append(rules, more...)
	}
	if c.Otherwise != nil {
		rules = append(rules, goTo(c.Otherwise.Name))
	}
	if c.Verdict != nil {
		t.conn.AddObj(&nftables.CounterObj{Table: t.table, Name: c.Name})
		rules = append(rules, rule([]expr.Any{&expr.Objref{Type: int(nftables.ObjTypeCounter), Name: c.Name}}, verdict(verdicts[c.Verdict.Action])))
	}
	t.addChain(&nftables.Chain{Name: c.Name}, rules)
	return nil
}

// verdicts has the verdicts for actions. Tiers are reached with jump and all other chains with goto, so that return continues with the next tier.
var verdicts = map[networkpolicy.Action]expr.VerdictKind{
	networkpolicy.Allow: expr.VerdictAccept, networkpolicy.Deny: expr.VerdictDrop, networkpolicy.Pass: expr.VerdictReturn,
}

// lookupRules returns the rules for a lookup, and adds its map.
func (t *PolicyTable) lookupRules(l lookup) (rules [][]expr.Any, err error) {
	if len(l.intervals) <= maxComparisons {
		for _, i := range l.intervals {
			rules = append(rules, rule(l.only, between(l.base, l.offset, i.first, i.last), goTo(i.next.Name)))
		}
		return rules, nil
	}
	set := &nftables.Set{Table: t.table, Name: l.name, IsMap: true, Interval: true, KeyType: l.keyType, DataType: nftables.TypeVerdict}
	err = t.addSet(set)
	for chunk := range slices.Chunk(l.intervals, intervalsPerMessage) {
		var elements []nftables.SetElement
		for _, i := range chunk {
			elements = append(elements, nftables.SetElement{Key: i.first, VerdictData: goToChain(i.next)})
			if i.after != nil {
				elements = append(elements, nftables.SetElement{Key: i.after, IntervalEnd: true})
			}
		}
		err = errors.Join(err, t.conn.SetAddElements(set, elements))
	}
	field := (&registers{next: firstRegister}).payload(l.base, l.offset, l.keyType.Bytes)
	return [][]expr.Any{rule(l.only, field.verdict(set))}, err
}

// deleteUnused deletes the other chains. The kernel only allows that after all references to them are gone.
func (t *PolicyTable) deleteUnused(used map[string]*classifier.Chain) {
	var unused []*nftables.Chain
	for name, c := range t.chains {
		if used[name] != nil {
			continue
		}
		chain := &nftables.Chain{Table: t.table, Name: name}
		unused = append(unused, chain)
		t.conn.FlushChain(chain)
		for _, l := range lookups(c) {
			if set := (&nftables.Set{Table: t.table, Name: l.name}); len(l.intervals) > maxComparisons {
				t.conn.FlushSet(set) // before Linux 6.4, deleting a map releases its chains too late
				t.conn.DelSet(set)
			}
		}
		if c.Verdict != nil {
			t.conn.DeleteObject(&nftables.CounterObj{Table: t.table, Name: name})
		}
	}
	for _, chain := range unused {
		t.conn.DelChain(chain)
	}
}
