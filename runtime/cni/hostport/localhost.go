package hostport

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Host ports are also open on the node's loopback addresses, for the node's own processes. The kernel
// never lets a packet with a loopback address pass through another link, unless route_localnet is set,
// with which neighbours could reach programs that only listen on loopback (CVE-2020-8558). So packets
// from 127.0.0.1 or ::1 to a host port get the address of the node in the pod's network as their source,
// before the kernel looks at the connection, and replies get the loopback address back. Package proxy/nft
// does the same for node ports.

const (
	chainLocalhostOutput = "localhost-output"
	chainLocalhostInput  = "localhost-input"
	chainFromLocalhost   = "from-localhost"
	chainToLocalhost     = "to-localhost"
)

var loopbacks = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}

// loopbackOf returns the loopback addresses of an address's family, and the one that processes use as
// their source.
func loopbackOf(ip netip.Addr) (netip.Prefix, netip.Addr) {
	if ip.Is4() {
		return loopbacks[0], netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return loopbacks[1], netip.IPv6Loopback()
}

// ensureLocalhostChains creates the chains for loopback addresses, unless they exist. Tables of earlier
// versions do not have them.
func (p *Ports) ensureLocalhostChains(conn *nftables.Conn) error {
	t := p.table()
	chains, err := conn.ListChainsOfTableFamily(nftables.TableFamilyINet)
	if err != nil || slices.ContainsFunc(chains, func(c *nftables.Chain) bool { return c.Table.Name == p.name && c.Name == chainToLocalhost }) {
		return err
	}
	for _, c := range []struct {
		name, next string
		hook       *nftables.ChainHook
		priority   *nftables.ChainPriority
	}{
		{chainLocalhostOutput, chainFromLocalhost, nftables.ChainHookOutput, nftables.ChainPriorityRaw},
		{chainLocalhostInput, chainToLocalhost, nftables.ChainHookInput, new(*nftables.ChainPriorityNATSource + 1)},
	} {
		conn.AddChain(&nftables.Chain{Name: c.next, Table: t})
		base := conn.AddChain(&nftables.Chain{Name: c.name, Table: t, Type: nftables.ChainTypeFilter, Hooknum: c.hook, Priority: c.priority})
		for _, loopback := range loopbacks {
			conn.AddRule(&nftables.Rule{Table: t, Chain: base, UserData: fixedRule, Exprs: join(
				inPrefix(source, loopback), []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: c.next}},
			)})
		}
	}
	return conn.Flush()
}

// localhostRules returns the rules for a mapping's packets from and to the node's loopback address.
func (p *Ports) localhostRules(m Mapping, proto byte) []*nftables.Rule {
	loopback, localhost := loopbackOf(m.Pod)
	to := loopback
	if m.HostIP.IsValid() && !m.HostIP.IsUnspecified() {
		if !m.HostIP.IsLoopback() {
			return nil
		}
		to = netip.PrefixFrom(m.HostIP, m.HostIP.BitLen())
	}
	reply := []expr.Any{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1}, &expr.Cmp{Register: 1, Op: expr.CmpOpEq, Data: []byte{1}}}
	t := p.table()
	return []*nftables.Rule{
		{Table: t, Chain: &nftables.Chain{Name: chainFromLocalhost, Table: t}, Exprs: join(
			family(m.Pod), equals(source, localhost), inPrefix(destination, to), l4(destination, proto, m.HostPort), replace(source, m.Gateway),
		)},
		{Table: t, Chain: &nftables.Chain{Name: chainToLocalhost, Table: t}, Exprs: join(
			inPrefix(source, to), equals(destination, m.Gateway), l4(source, proto, m.HostPort), reply, replace(destination, localhost),
		)},
	}
}

// replace sets the packet's source or destination address, and updates the checksums.
func replace(s side, ip netip.Addr) []expr.Any {
	at := load(s, ip)
	write := &expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: 1, Base: at.Base, Offset: at.Offset, Len: at.Len, CsumFlags: unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR,
	}
	if ip.Is4() {
		write.CsumType, write.CsumOffset = expr.CsumTypeInet, 10 // RFC 791; IPv6 headers have no checksum
	}
	return []expr.Any{&expr.Immediate{Register: 1, Data: ip.AsSlice()}, write}
}
