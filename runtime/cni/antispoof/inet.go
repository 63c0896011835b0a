package antispoof

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
)

func (t *Table) inetTable() *nftables.Table {
	return &nftables.Table{Name: t.bridge, Family: nftables.TableFamilyINet}
}

// ensureInetTable creates the table that prevents pods from spoofing overlay packets, and other
// nodes from using source addresses that are not their pods', unless the table exists.
func (t *Table) ensureInetTable(conn *nftables.Conn, overlay string) error {
	if there, err := t.has(conn, nftables.TableFamilyINet); there || err != nil {
		return err
	}
	table := conn.AddTable(t.inetTable())
	add := func(name string, hook *nftables.ChainHook, priority *nftables.ChainPriority, rules ...[]expr.Any) {
		chain := conn.AddChain(&nftables.Chain{Name: name, Table: table, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: priority})
		for _, exprs := range rules {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: exprs})
		}
	}
	add("input", nftables.ChainHookInput, nftables.ChainPriorityFilter, t.dropPodVXLAN()...)
	add("forward", nftables.ChainHookForward, nftables.ChainPriorityFilter, t.dropPodVXLAN()...)
	if overlay != "" {
		add("prerouting", nftables.ChainHookPrerouting, nftables.ChainPriorityRaw, reversePathFilter(overlay))
	}
	return t.commit(conn, "prevent address spoofing between nodes")
}

// reversePathFilter drops packets that arrive on a link which is not the route back to their
// source. The kernel's own check (rp_filter) does not exist for IPv6, and many distributions
// set it to loose.
func reversePathFilter(name string) []expr.Any {
	return drop(fromLink(name), []expr.Any{
		&expr.Fib{Register: 1, FlagSADDR: true, FlagIIF: true, ResultOIF: true},
		&expr.Cmp{Register: 1, Op: expr.CmpOpEq, Data: []byte{0, 0, 0, 0}},
	})
}

// fromLink matches packets that arrived on a link.
func fromLink(name string) []expr.Any {
	link := make([]byte, unix.IFNAMSIZ)
	copy(link, name)
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, &expr.Cmp{Register: 1, Op: expr.CmpOpEq, Data: link}}
}

// dropPodVXLAN drops overlay packets that come from a pod. It matches the VNI as well as the port,
// because a pod may be a node of another cluster. It also drops fragments, which lack the VNI. In
// IPv6, the byte with IPv4's fragment flag contains the next header.
func (t *Table) dropPodVXLAN() [][]expr.Any {
	toPort := slices.Concat(fromLink(t.bridge), []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Register: 1, Op: expr.CmpOpEq, Data: []byte{unix.IPPROTO_UDP}},
	}, equal(expr.PayloadBaseTransportHeader, 2, binaryutil.BigEndian.PutUint16(hostnet.VXLANPort)))
	const udpHeader, moreFragments = 8, 0x20
	number := binaryutil.BigEndian.PutUint32(hostnet.VXLANID)[1:]
	return [][]expr.Any{
		drop(toPort, equal(expr.PayloadBaseTransportHeader, udpHeader+4, number)),
		drop(toPort, []expr.Any{
			&expr.Payload{DestRegister: 1, Base: network, Offset: 6, Len: 1},
			&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{moreFragments}, Xor: []byte{0}},
			&expr.Cmp{Register: 1, Op: expr.CmpOpNeq, Data: []byte{0}},
		}),
	}
}
