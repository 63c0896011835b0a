package nft

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// Node ports are also open on the node's loopback addresses, for the node's own processes. The kernel
// never lets a packet with a loopback address leave or enter through another link, and the setting
// that changes this (route_localnet) would also let neighbours send packets to programs that only
// listen on loopback (CVE-2020-8558). So this setting stays off. Instead, packets from 127.0.0.1 to a
// node port get another source before the kernel looks at the connection, and replies to that source
// get 127.0.0.1 back after the connection's other translations. For IPv6, which has no such setting,
// the same is done with ::1.
//
// The other source is an address in the service range that no service can have (loopback.Source).

const (
	chainLocalhostOutput = "localhost-output"
	chainLocalhostInput  = "localhost-input"
)

// addLocalhostChains adds the chains that replace loopback addresses.
func (t *Table) addLocalhostChains() {
	f, localhost, source := t.f, t.f.localhost(), t.localhostSource
	t.hook(&nftables.Chain{
		Name: chainLocalhostOutput, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityRaw,
	}, rule(
		f.equal(f.saddr, localhost), f.within(f.daddr, f.loopback, true),
		f.registers().protocolAndPort().contained(t.localhostPorts), f.replace(f.saddr, source),
	))
	t.hook(&nftables.Chain{
		Name: chainLocalhostInput, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput,
		Priority: new(*nftables.ChainPriorityNATSource + 1),
	},
		rule(f.equal(f.daddr, source), isReply(), f.replace(f.daddr, localhost)),
		// Nobody else has a reason to send packets there.
		rule(f.equal(f.daddr, source), verdict(expr.VerdictDrop)),
	)
}

// localhostDispatch returns the rule that looks up the node port of a packet from localhost.
func (t *Table) localhostDispatch() []expr.Any {
	return rule(t.f.equal(t.f.saddr, t.localhostSource), t.f.registers().protocolAndPort().verdict(t.nodePorts))
}

// localhost returns the source address of processes that connect to a loopback address.
func (f *family) localhost() netip.Addr {
	if f == ipv4 {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return netip.IPv6Loopback()
}
