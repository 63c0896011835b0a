// Package resolver gives a pod the address of Docker's DNS server, which many configurations of nginx and HAProxy name.
package resolver

import (
	"fmt"
	"net/netip"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
	"skiff/runtime/cni/nftconn"
)

// Redirect sends what the programs in a network namespace ask 127.0.0.11 to an IPv4 server. It ends with the namespace.
func Redirect(netns string, server netip.Addr) error {
	docker := netip.AddrFrom4([4]byte{127, 0, 0, 11})
	return ns.WithNetNSPath(netns, func(ns.NetNS) error {
		if err := setSource(docker, server); err != nil {
			return fmt.Errorf("add a route to %s: %w", docker, err)
		}
		return translate(docker, server)
	})
}

// setSource gives the queries a source with which they can leave the pod. route_localnet would open its loopback to others.
func setSource(docker, server netip.Addr) error {
	const loopback = 1
	routes, err := netlink.RouteGet(server.AsSlice())
	if err != nil || len(routes) == 0 {
		return err
	}
	return netlink.RouteReplace(&netlink.Route{
		Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL, Scope: netlink.SCOPE_HOST, LinkIndex: loopback,
		Dst: hostnet.IPNet(netip.PrefixFrom(docker, docker.BitLen())), Src: routes[0].Src,
	})
}

func translate(docker, server netip.Addr) error {
	conn, err := nftconn.Open()
	if err != nil {
		return err
	}
	defer conn.CloseLasting()
	t := conn.AddTable(&nftables.Table{Name: "skiff-resolver", Family: nftables.TableFamilyIPv4})
	c := conn.AddChain(&nftables.Chain{Name: "output", Table: t, Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityNATDest})
	for _, protocol := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		conn.AddRule(&nftables.Rule{Table: t, Chain: c, Exprs: []expr.Any{
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 16, Len: 4},
			&expr.Cmp{Register: 1, Data: docker.AsSlice()},
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
			&expr.Cmp{Register: 1, Data: []byte{protocol}},
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
			&expr.Cmp{Register: 1, Data: binaryutil.BigEndian.PutUint16(53)},
			&expr.Immediate{Register: 1, Data: server.AsSlice()},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1},
		}})
	}
	return conn.Flush()
}
