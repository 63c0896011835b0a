package nft

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/protocol/ingressconfig"
)

// Masquerading hides the client, so that a pod would pass for its node. The new source port therefore tells the ingress
// proxy what kind of client it was (docs/internals/adr/0056-enforced-or-closed.md). That must not depend on the destination,
// because the proxy has many addresses.
const (
	chainMasquerade = "masquerade-any"
	chainByPort     = "masquerade-by-port"
)

// Priorities for changing the source. The first chain that does so wins, and among those at the usual priority, 100, that is
// the one added last, which would change with each restart. Skiff's ports and the source of its ingress proxy decide about
// access, so they come first. Without services, another proxy has rules that must.
const beforeOthers, afterOthers = 90, 120

// addMasqueradeChains adds the chains that masquerade a packet. Until addPortRanges has completed them, they drop what
// needs a range; the client repeats it.
func (t *Table) addMasqueradeChains() {
	t.chain(chainByPort, verdict(expr.VerdictDrop))
	var rules [][]expr.Any
	for _, p := range t.cfg.PodCIDRs {
		if t.f.has(p.Addr()) {
			rules = append(rules, rule(t.f.within(t.f.daddr, p, true), []expr.Any{masquerade()}))
		}
	}
	// Privileged ports stay privileged, as NFS needs, and so are in none of the ranges.
	unprivileged := ingressconfig.PortRange{First: ingressconfig.PodPorts.First, Last: math.MaxUint16}
	t.chain(chainMasquerade, append(rules, rule(isTCP(), fromPorts(unprivileged), goTo(chainByPort)), []expr.Any{masquerade()})...)
}

func fromPorts(r ingressconfig.PortRange) []expr.Any {
	return between(expr.PayloadBaseTransportHeader, 0, bigEndian(r.First), bigEndian(r.Last))
}

func bigEndian(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }

// addPortRanges completes chainByPort. It needs a transaction of its own, because package nftables omits the flag without
// which the kernel ignores the ports of a masquerade expression.
func (t *Table) addPortRanges() error {
	// Each rule is inserted before the previous one.
	rules := []netlink.Message{t.masqueradeTo(ingressconfig.ForwardedPorts, nil), t.masqueradeTo(ingressconfig.OwnPorts, rule(fromThisNode(), fromPorts(ingressconfig.OwnPorts)))}
	for _, p := range t.cfg.PodCIDRs {
		if t.f.has(p.Addr()) {
			rules = append(rules, t.masqueradeTo(ingressconfig.PodPorts, t.f.within(t.f.saddr, p, true)))
		}
	}
	if err := sendBatch(rules); err != nil {
		return fmt.Errorf("add the rules for masquerading to nftables: %w", err)
	}
	return nil
}

// masqueradeTo returns the message that inserts a rule into chainByPort.
func (t *Table) masqueradeTo(ports ingressconfig.PortRange, match []expr.Any) netlink.Message {
	const first, last = firstRegister, firstRegister + 1
	exprs := rule(isTCP(), match, []expr.Any{&expr.Immediate{Register: first, Data: bigEndian(ports.First)}, &expr.Immediate{Register: last, Data: bigEndian(ports.Last)}})
	e := netlink.NewAttributeEncoder()
	e.ByteOrder = binary.BigEndian
	e.String(unix.NFTA_RULE_TABLE, TableName)
	e.String(unix.NFTA_RULE_CHAIN, chainByPort)
	e.Nested(unix.NFTA_RULE_EXPRESSIONS, func(list *netlink.AttributeEncoder) error {
		for _, one := range exprs {
			list.Do(unix.NLA_F_NESTED|unix.NFTA_LIST_ELEM, func() ([]byte, error) { return expr.Marshal(byte(t.f.table), one) })
		}
		list.Nested(unix.NFTA_LIST_ELEM, func(masq *netlink.AttributeEncoder) error {
			masq.String(unix.NFTA_EXPR_NAME, "masq")
			masq.Nested(unix.NFTA_EXPR_DATA, func(data *netlink.AttributeEncoder) error {
				data.Uint32(unix.NFTA_MASQ_FLAGS, unix.NF_NAT_RANGE_PROTO_SPECIFIED|unix.NF_NAT_RANGE_PROTO_RANDOM_FULLY)
				data.Uint32(unix.NFTA_MASQ_REG_PROTO_MIN, first)
				data.Uint32(unix.NFTA_MASQ_REG_PROTO_MAX, last)
				return nil
			})
			return nil
		})
		return nil
	})
	attributes, _ := e.Encode() // a few short values
	return netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWRULE, Flags: netlink.Request | netlink.Acknowledge | netlink.Create},
		Data:   append([]byte{byte(t.f.table), unix.NFNETLINK_V0, 0, 0}, attributes...),
	}
}

// sendBatch commits messages that ask for an acknowledgement.
func sendBatch(messages []netlink.Message) error {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	edge := func(kind netlink.HeaderType) []netlink.Message {
		return []netlink.Message{{Header: netlink.Header{Type: kind, Flags: netlink.Request}, Data: []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES}}}
	}
	_, err = conn.SendMessages(slices.Concat(edge(unix.NFNL_MSG_BATCH_BEGIN), messages, edge(unix.NFNL_MSG_BATCH_END)))
	for i := 0; err == nil && i < len(messages); i++ {
		_, err = conn.Receive()
	}
	return err
}
