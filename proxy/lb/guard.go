package lb

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
)

// The guard is an nftables table per address family, which only exists while there are pool addresses. It
// rejects packets that still have such a destination after the services have translated theirs. They would
// otherwise be sent back into the network, or reach the box's programs while an address is parked.
const (
	guardTable = "skiff-lb"
	guardSet   = "addresses"
)

// guardFamily holds the differences between IPv4 and IPv6.
type guardFamily struct {
	table nftables.TableFamily
	key   nftables.SetDatatype
	// destination is the offset in the network header, and unreachable the ICMP code for "port unreachable".
	destination uint32
	unreachable uint8
}

var guardFamilies = []guardFamily{
	{nftables.TableFamilyIPv4, nftables.TypeIPAddr, 16, 3},
	{nftables.TableFamilyIPv6, nftables.TypeIP6Addr, 24, 4},
}

func (f guardFamily) has(a netip.Addr) bool { return a.BitLen() == 8*int(f.key.Bytes) }

// setGuard replaces the guarded addresses, in one transaction for each family that has or had any.
func setGuard(before, addresses []netip.Addr) error {
	for _, f := range guardFamilies {
		if !slices.ContainsFunc(before, f.has) && !slices.ContainsFunc(addresses, f.has) {
			continue
		}
		conn := &nftables.Conn{}
		table := conn.AddTable(&nftables.Table{Family: f.table, Name: guardTable}) // so that deleting it succeeds
		conn.DelTable(table)
		var elements []nftables.SetElement
		for _, a := range addresses {
			if f.has(a) {
				elements = append(elements, nftables.SetElement{Key: a.AsSlice()})
			}
		}
		if len(elements) > 0 {
			if err := f.add(conn, table, elements); err != nil {
				return err
			}
		}
		if err := conn.Flush(); err != nil {
			return fmt.Errorf("replace the nftables table %s: %w", guardTable, err)
		}
	}
	return nil
}

func isProtocol(p byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, &expr.Cmp{Register: 1, Data: []byte{p}}}
}

func (f guardFamily) add(conn *nftables.Conn, table *nftables.Table, elements []nftables.SetElement) error {
	set := &nftables.Set{Table: conn.AddTable(table), Name: guardSet, KeyType: f.key}
	err := conn.AddSet(set, nil)
	for part := range slices.Chunk(elements, 1000) { // a message's attribute is limited to 64 KiB
		err = errors.Join(err, conn.SetAddElements(set, part))
	}
	if err != nil {
		return fmt.Errorf("add the nftables set %s: %w", guardSet, err)
	}
	closed := conn.AddChain(&nftables.Chain{Table: table, Name: "closed"})
	conn.AddRule(&nftables.Rule{Table: table, Chain: closed, Exprs: append(isProtocol(unix.IPPROTO_TCP), &expr.Reject{Type: unix.NFT_REJECT_TCP_RST})})
	conn.AddRule(&nftables.Rule{Table: table, Chain: closed, Exprs: []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: f.unreachable}}})
	for _, c := range []struct {
		name string
		hook *nftables.ChainHook
		// discovery is the verdict for neighbour discovery: the kernel answers for parked addresses, the link for others.
		discovery expr.VerdictKind
	}{{"input", nftables.ChainHookInput, expr.VerdictAccept}, {"forward", nftables.ChainHookForward, expr.VerdictDrop}} {
		// The services' own verdicts come first.
		priority := new(*nftables.ChainPriorityFilter + 1)
		chain := conn.AddChain(&nftables.Chain{Table: table, Name: c.name, Type: nftables.ChainTypeFilter, Hooknum: c.hook, Priority: priority})
		guarded := []expr.Any{
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: f.destination, Len: f.key.Bytes},
			&expr.Lookup{SourceRegister: 1, SetName: set.Name, SetID: set.ID},
		}
		if f.table == nftables.TableFamilyIPv6 {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: slices.Concat(isProtocol(unix.IPPROTO_ICMPV6), guarded, []expr.Any{
				&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Len: 1},
				&expr.Cmp{Op: expr.CmpOpGte, Register: 1, Data: []byte{typeSolicitation}},
				&expr.Cmp{Op: expr.CmpOpLte, Register: 1, Data: []byte{typeAdvertisement}},
				&expr.Verdict{Kind: c.discovery},
			})})
		}
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: append(guarded, &expr.Verdict{Kind: expr.VerdictJump, Chain: closed.Name})})
	}
	return nil
}

// readGuard returns the guarded addresses, sorted.
func readGuard() (addresses []netip.Addr, err error) {
	conn, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return nil, fmt.Errorf("open nftables: %w", err)
	}
	defer conn.CloseLasting()
	for _, f := range guardFamilies {
		table, err := conn.ListTableOfFamily(guardTable, f.table)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("find the nftables table %s: %w", guardTable, err)
		}
		elements, err := conn.GetSetElements(&nftables.Set{Table: table, Name: guardSet, KeyType: f.key})
		if err != nil {
			return nil, fmt.Errorf("read the nftables table %s: %w", guardTable, err)
		}
		for _, e := range elements {
			addresses = append(addresses, hostnet.AddrOf(e.Key))
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return addresses, nil
}
