package nft

import (
	"net"
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
)

// Rules are lists of expressions that work on registers. Register 8 is the first of 16 registers
// with 4 bytes each. A concatenated key occupies consecutive registers.
const firstRegister uint32 = 8

// verdictRegister as the destination of a lookup applies the verdict from the map.
const verdictRegister uint32 = 0

// masqueradeMark is the mark of packets that must be masqueraded. kube-proxy uses the same bit.
const masqueradeMark uint32 = 0x4000

// registers allocates consecutive registers and collects the expressions that load them.
type registers struct {
	f     *family
	next  uint32
	exprs []expr.Any
}

func (f *family) registers() *registers { return &registers{f: f, next: firstRegister} }

func (r *registers) take(bytes uint32) (register uint32) {
	register = r.next
	r.next += (bytes + 3) / 4
	return register
}

func (r *registers) payload(base expr.PayloadBase, offset, length uint32) *registers {
	r.exprs = append(r.exprs, &expr.Payload{DestRegister: r.take(length), Base: base, Offset: offset, Len: length})
	return r
}

func (r *registers) source() *registers {
	return r.payload(expr.PayloadBaseNetworkHeader, r.f.saddr, r.f.addrLen)
}

func (r *registers) destination() *registers {
	return r.payload(expr.PayloadBaseNetworkHeader, r.f.daddr, r.f.addrLen)
}

// unspecified loads the unspecified address, which replaces the destination address in keys of node
// ports.
func (r *registers) unspecified() *registers {
	r.exprs = append(r.exprs, &expr.Immediate{Register: r.take(r.f.addrLen), Data: r.f.unspecified.AsSlice()})
	return r
}

func (r *registers) protocolAndPort() *registers {
	r.exprs = append(r.exprs, &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: r.take(1)})
	return r.payload(expr.PayloadBaseTransportHeader, 2, 2)
}

// random generates a random number between first and first+count-1.
func (r *registers) random(count, first int) *registers {
	r.exprs = append(r.exprs, &expr.Numgen{Register: r.take(4), Modulus: uint32(count), Offset: uint32(first), Type: unix.NFT_NG_RANDOM})
	return r
}

// verdict looks up the registers in a verdict map. If there is no such element, the rule does not
// match.
func (r *registers) verdict(m *nftables.Set) []expr.Any {
	return append(r.exprs, &expr.Lookup{SourceRegister: firstRegister, SetName: m.Name, SetID: m.ID, DestRegister: verdictRegister, IsDestRegSet: true})
}

// contained matches if the registers are an element of a set.
func (r *registers) contained(s *nftables.Set) []expr.Any {
	return append(r.exprs, &expr.Lookup{SourceRegister: firstRegister, SetName: s.Name, SetID: s.ID})
}

// lookup loads a map's value into the next free registers and returns the first of them. If there
// is no such element, the rule does not match.
func (r *registers) lookup(m *nftables.Set, key uint32) (value uint32) {
	value = r.next
	r.exprs = append(r.exprs, &expr.Lookup{SourceRegister: key, SetName: m.Name, SetID: m.ID, DestRegister: value, IsDestRegSet: true})
	r.next += r.f.addrLen/4 + 1
	return value
}

// remember adds an element with a timeout, or resets its timeout.
func (r *registers) remember(m *nftables.Set, key, value uint32, timeout time.Duration) *registers {
	r.exprs = append(r.exprs, &expr.Dynset{SrcRegKey: key, SrcRegData: value, SetName: m.Name, SetID: m.ID, Operation: unix.NFT_DYNSET_OP_UPDATE, Timeout: timeout})
	return r
}

// forward changes the packet's destination to the address and port in the registers.
func (r *registers) forward(value uint32) []expr.Any {
	return append(r.exprs, &expr.NAT{
		Type: expr.NATTypeDestNAT, Family: r.f.proto,
		RegAddrMin: value, RegProtoMin: value + r.f.addrLen/4, Specified: true,
	})
}

func jump(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}}
}

func goTo(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}}
}

func verdict(kind expr.VerdictKind) []expr.Any { return []expr.Any{&expr.Verdict{Kind: kind}} }

// within matches packets whose address at the given header offset is inside, or outside, of a
// prefix.
func (f *family) within(offset uint32, p netip.Prefix, inside bool) []expr.Any {
	op := expr.CmpOpEq
	if !inside {
		op = expr.CmpOpNeq
	}
	return []expr.Any{
		&expr.Payload{DestRegister: firstRegister, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: f.addrLen},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: f.addrLen, Mask: net.CIDRMask(p.Bits(), int(f.addrLen)*8), Xor: make([]byte, f.addrLen)},
		&expr.Cmp{Op: op, Register: firstRegister, Data: p.Masked().Addr().AsSlice()},
	}
}

// equal matches packets with this address at the given header offset.
func (f *family) equal(offset uint32, a netip.Addr) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: firstRegister, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: f.addrLen},
		&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: a.AsSlice()},
	}
}

// replace sets the address at the given header offset, and updates the checksums.
func (f *family) replace(offset uint32, a netip.Addr) []expr.Any {
	write := &expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: firstRegister, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: f.addrLen,
		CsumFlags: unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR,
	}
	if f == ipv4 {
		write.CsumType, write.CsumOffset = expr.CsumTypeInet, 10 // RFC 791; IPv6 headers have no checksum
	}
	return []expr.Any{&expr.Immediate{Register: firstRegister, Data: a.AsSlice()}, write}
}

// toThisNode matches packets to any address of the node except loopback.
func (f *family) toThisNode() []expr.Any {
	return append(isLocal(&expr.Fib{FlagDADDR: true}), f.within(f.daddr, f.loopback, false)...)
}

// fromThisNode matches packets from any address of the node.
func fromThisNode() []expr.Any { return isLocal(&expr.Fib{FlagSADDR: true}) }

func isLocal(address *expr.Fib) []expr.Any {
	address.Register, address.ResultADDRTYPE = firstRegister, true
	return []expr.Any{
		address,
		&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
	}
}

func newConnection() []expr.Any { return ctBits(expr.CtKeySTATE, expr.CtStateBitNEW) }

// isReply matches packets in the direction opposite to that of the connection's first packet.
func isReply() []expr.Any {
	return []expr.Any{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: firstRegister}, &expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: []byte{1}}}
}

const ctStatusDestinationNAT uint32 = 1 << 5 // IPS_DST_NAT

func forwarded() []expr.Any { return ctBits(expr.CtKeySTATUS, ctStatusDestinationNAT) }

func ctBits(key expr.CtKey, bits uint32) []expr.Any {
	return append([]expr.Any{&expr.Ct{Key: key, Register: firstRegister}}, anyBit(bits)...)
}

func anyBit(bits uint32) []expr.Any { return compareBits(bits, expr.CmpOpNeq) }

func noBit(bits uint32) []expr.Any { return compareBits(bits, expr.CmpOpEq) }

func compareBits(bits uint32, withZero expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(bits), Xor: make([]byte, 4)},
		&expr.Cmp{Op: withZero, Register: firstRegister, Data: make([]byte, 4)},
	}
}

func mark() []expr.Any { return []expr.Any{&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister}} }

func isMarked() []expr.Any { return append(mark(), anyBit(masqueradeMark)...) }

// isDirect matches packets of Skiff's own connections to servers, and notDirect all others.
func isDirect() []expr.Any  { return append(mark(), anyBit(hostnet.DirectMark)...) }
func notDirect() []expr.Any { return append(mark(), noBit(hostnet.DirectMark)...) }

// setMark sets or clears masqueradeMark, and preserves the other bits of the packet's mark.
func setMark(on bool) []expr.Any {
	xor := uint32(0)
	if on {
		xor = masqueradeMark
	}
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister},
		&expr.Bitwise{
			SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(^masqueradeMark), Xor: binaryutil.NativeEndian.PutUint32(xor),
		},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: firstRegister},
	}
}

func masquerade() expr.Any { return &expr.Masq{FullyRandom: true} }

func isTCP() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: firstRegister},
		&expr.Cmp{Op: expr.CmpOpEq, Register: firstRegister, Data: []byte{unix.IPPROTO_TCP}},
	}
}

func resetTCP() expr.Any { return &expr.Reject{Type: unix.NFT_REJECT_TCP_RST} }

func (f *family) unreachable() expr.Any {
	return &expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: f.unreachableCode}
}

// rule concatenates lists of expressions.
func rule(parts ...[]expr.Any) (exprs []expr.Any) {
	for _, p := range parts {
		exprs = append(exprs, p...)
	}
	return exprs
}
