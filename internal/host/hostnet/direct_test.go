package hostnet

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/host/netnstest"
)

func link(t *testing.T, name, address string) netlink.Link {
	t.Helper()
	if err := netlink.LinkAdd(&netlink.Veth{Name: name, PeerName: "x" + name}); err != nil {
		t.Fatal(err)
	}
	for _, n := range []string{name, "x" + name} {
		l, err := netlink.LinkByName(n)
		if err != nil {
			t.Fatal(err)
		}
		if err := netlink.LinkSetUp(l); err != nil {
			t.Fatal(err)
		}
	}
	l, err := netlink.LinkByName(name)
	if err != nil {
		t.Fatal(err)
	}
	a, err := netlink.ParseAddr(address)
	if err != nil {
		t.Fatal(err)
	}
	a.Flags = unix.IFA_F_NODAD
	if err := netlink.AddrAdd(l, a); err != nil {
		t.Fatal(err)
	}
	return l
}

func netOf(text string) *net.IPNet {
	p := netip.MustParsePrefix(text)
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// TestDirectDialerGoesAroundOwnRoutes covers a server with each kind of Skiff's own routes.
func TestDirectDialerGoesAroundOwnRoutes(t *testing.T) {
	for _, family := range []struct{ name, uplink, overlay, server, gateway, other, everything string }{
		{"IPv4", "192.0.2.7/24", "10.42.0.0/32", "198.51.100.1", "192.0.2.1", "192.0.2.9", "0.0.0.0/0"},
		{"IPv6", "2001:db8::7/64", "fd42::/128", "2001:db8:1::1", "2001:db8::1", "2001:db8::9", "::/0"},
	} {
		t.Run(family.name, func(t *testing.T) {
			netnstest.Enter(t)
			server := netip.MustParseAddr(family.server)
			block, err := server.Prefix(server.BitLen() - 8)
			if err != nil {
				t.Fatal(err)
			}
			lo, err := netlink.LinkByName("lo")
			if err == nil {
				err = netlink.LinkSetUp(lo)
			}
			if err != nil {
				t.Fatal(err)
			}
			uplink := link(t, "eth0", family.uplink)
			pods := link(t, "skiff-overlay", family.overlay)
			if err := netlink.RouteAdd(&netlink.Route{Dst: netOf(family.everything), Gw: net.ParseIP(family.gateway), LinkIndex: uplink.Attrs().Index}); err != nil {
				t.Fatal(err)
			}
			// The packets go nowhere; only the route matters.
			way := func(dial bool) (string, string) {
				t.Helper()
				if dial {
					conn, err := DirectDialer().Dial("udp", net.JoinHostPort(family.server, "6443"))
					if err != nil {
						t.Fatal(err)
					}
					conn.Close()
				}
				r, err := netlink.RouteGet(server.AsSlice())
				if err != nil {
					t.Fatal(err)
				}
				l, err := netlink.LinkByIndex(r[0].LinkIndex)
				if err != nil {
					t.Fatal(err)
				}
				return l.Attrs().Name, r[0].Gw.String()
			}
			is := func(what string, dial bool, wantLink, wantGateway string) {
				t.Helper()
				if link, gateway := way(dial); link != wantLink || gateway != wantGateway {
					t.Errorf("%s: %s by %s, want %s by %s", what, link, gateway, wantLink, wantGateway)
				}
			}
			is("no other route", true, "eth0", family.gateway)
			for _, lie := range []*netlink.Route{
				{Protocol: OverlayRoutes, LinkIndex: pods.Attrs().Index},                                  // vxlan, wireguard
				{Protocol: OverlayRoutes, LinkIndex: uplink.Attrs().Index, Gw: net.ParseIP(family.other)}, // host-gw
				{Protocol: unix.RTPROT_KERNEL, LinkIndex: pods.Attrs().Index},                             // a bridge's own
				{Protocol: ServiceRoutes, LinkIndex: lo.Attrs().Index},
			} {
				lie.Dst = &net.IPNet{IP: block.Addr().AsSlice(), Mask: net.CIDRMask(block.Bits(), server.BitLen())}
				if err := netlink.RouteAdd(lie); err != nil {
					t.Fatal(err)
				}
				is("a lie, twice", true, "eth0", family.gateway)
				is("a lie, twice", true, "eth0", family.gateway)
				if err := netlink.RouteDel(lie); err != nil {
					t.Fatal(err)
				}
				is("the lie is over", true, "eth0", family.gateway)
				if left, err := netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Protocol: serverRoutes}, netlink.RT_FILTER_PROTOCOL); err != nil || len(left) > 0 {
					t.Errorf("routes around it stay: %v, %v", left, err)
				}
			}
		})
	}
}

// TestRemoveServerRoutes checks that these routes do not count as the box's own networks, and are
// removed.
func TestRemoveServerRoutes(t *testing.T) {
	netnstest.Enter(t)
	uplink := link(t, "eth0", "192.0.2.7/24")
	if err := netlink.RouteAdd(&netlink.Route{Dst: netOf("10.42.0.1/32"), LinkIndex: uplink.Attrs().Index, Protocol: serverRoutes}); err != nil {
		t.Fatal(err)
	}
	if err := CheckRanges(map[string][]netip.Prefix{"cluster-cidr": {netip.MustParsePrefix("10.42.0.0/16")}}); err != nil {
		t.Error(err)
	}
	if err := RemoveServerRoutes(); err != nil {
		t.Fatal(err)
	}
	routes, err := netlink.RouteList(nil, netlink.FAMILY_V4)
	if err != nil {
		t.Fatal(err)
	}
	if slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Protocol == serverRoutes }) {
		t.Errorf("routes are %v", routes)
	}
}
