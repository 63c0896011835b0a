package nft

import (
	"github.com/google/nftables/expr"
)

// A pod announces the maximum segment size (MSS) that fits its own link. The box's way out may be
// narrower: a second uplink, or one whose MTU has shrunk since the pod started. The peer would only learn
// that from ICMP messages, which many networks drop (RFC 2923). So the node lowers the MSS in both
// directions to what fits the routes.

const chainClamp = "clamp-mss"

// addClampChain adds the chain that lowers the MSS of the pods' connections. The kernel never raises it.
func (t *Table) addClampChain() {
	const mssOption, mssOffset, mssLength = 2, 2, 2 // RFC 9293, section 3.2
	clamp := []expr.Any{
		&expr.Rt{Register: firstRegister, Key: expr.RtTCPMSS},
		&expr.Byteorder{SourceRegister: firstRegister, DestRegister: firstRegister, Op: expr.ByteorderHton, Len: mssLength, Size: mssLength},
		&expr.Exthdr{SourceRegister: firstRegister, Op: expr.ExthdrOpTcpopt, Type: mssOption, Offset: mssOffset, Len: mssLength},
	}
	var rules [][]expr.Any
	for _, p := range t.cfg.PodCIDRs {
		if t.f.has(p.Addr()) {
			rules = append(rules, rule(t.f.within(t.f.saddr, p, true), clamp), rule(t.f.within(t.f.daddr, p, true), clamp))
		}
	}
	t.chain(chainClamp, rules...)
}

// isSYN matches the first TCP packet of each side.
func isSYN() []expr.Any {
	const flagsOffset, syn = 13, 0x02
	return append(isTCP(),
		&expr.Payload{DestRegister: firstRegister, Base: expr.PayloadBaseTransportHeader, Offset: flagsOffset, Len: 1},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 1, Mask: []byte{syn}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: firstRegister, Data: []byte{0}},
	)
}
