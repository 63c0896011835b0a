package hostnet

import (
	"errors"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestForwardingKeepsRouterAdvertisements(t *testing.T) {
	b := newBox(t)
	b.must(SetSysctl(ipv6Settings+"default/accept_dad", "0"))
	b.cable("eth", true)
	b.must(SetSysctl(ipv6Settings+"eth/accept_ra_from_local", "1"))
	b.must(SetSysctl(ipv6Settings+"eth-far/accept_ra", "0"))
	b.advertise("eth-far")
	b.must(EnableForwarding(netip.IPv6Loopback()))
	if links, err := defaultRoutes(netlink.FAMILY_V6); err != nil || len(links) != 1 {
		t.Errorf("the default route is gone: %v, %v", links, err)
	}
	b.cable("later", true)
	for name, want := range map[string]string{"eth/forwarding": "1", "eth/accept_ra": "2", "later/accept_ra": "2", "eth-far/accept_ra": "0"} {
		if got := sysctl(ipv6Settings + name); got != want {
			t.Errorf("%s is %q, want %s", name, got, want)
		}
	}
}

// advertise sends router advertisements on a link until the box has a default route.
func (b box) advertise(name string) {
	b.Helper()
	link, err := netlink.LinkByName(name)
	b.must(err)
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
	b.must(err)
	defer unix.Close(fd)
	b.must(unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255))
	advertisement := []byte{0: 134, 6: 0x07, 7: 0x08, 15: 0} // for 1,800 s (RFC 4861, section 4.2)
	allNodes := &unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(link.Attrs().Index)}
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); runtime.Gosched() {
		err = unix.Sendto(fd, advertisement, 0, allNodes) // fails until the link has its address
		if links, _ := defaultRoutes(netlink.FAMILY_V6); len(links) > 0 {
			return
		}
	}
	b.Fatalf("no default route from advertisements: %v", err)
}

func TestRangesNeedTheirFamily(t *testing.T) {
	b := newBox(t)
	both := map[string][]netip.Prefix{"cluster-cidr": selector("10.42.0.0/16", "fd42::/48").Ranges}
	b.must(CheckRanges(both))
	b.must(SetSysctl(ipv6Settings+"all/disable_ipv6", "1"))
	if err := CheckRanges(both); err == nil || !strings.HasPrefix(err.Error(), "cluster-cidr: fd42::/48 needs IPv6") {
		t.Errorf("without IPv6: %v", err)
	}
	b.must(CheckRanges(map[string][]netip.Prefix{"cluster-cidr": both["cluster-cidr"][:1]}))
}

func TestExplainPull(t *testing.T) {
	const (
		to4 = `Head "https://registry.example/v2/": dial tcp 198.51.100.1:443: connect: network is unreachable`
		to6 = `Head "https://registry.example/v2/": dial tcp [2001:db8:1::1]:443: connect: network is unreachable`
	)
	for name, c := range map[string]struct{ gateway, err, want string }{
		"IPv6 only":       {"2001:db8::1", to4, "this box only has IPv6, but the registry needs IPv4"},
		"IPv4 only":       {"192.0.2.1", to6, "this box only has IPv4, but the registry needs IPv6"},
		"no route at all": {"", to4, ""},
		"the same family": {"192.0.2.1", to4, ""},
		"another error":   {"2001:db8::1", "dial tcp 198.51.100.1:443: connect: connection refused", ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBox(t)
			eth := b.cable("eth", true)
			b.add(eth, "192.0.2.7/24")
			b.add6(eth, "2001:db8::7/64", 0, 0)
			if c.gateway != "" {
				b.gateway(eth, c.gateway, 0)
			}
			advice := strings.TrimPrefix(ExplainPull(errors.New(c.err)).Error(), c.err)
			if !strings.Contains(advice, c.want) || (advice == "") != (c.want == "") {
				t.Errorf("advice %q, want %q", advice, c.want)
			}
		})
	}
}

func TestRoutesOfVPNs(t *testing.T) {
	b := newBox(t)
	vpn, ranges := b.cable("vpn", true), selector("10.42.0.0/16", "fd42::/48").Ranges
	route := func(to string, table int) {
		t.Helper()
		_, dst, err := net.ParseCIDR(to)
		b.must(err)
		b.must(netlink.RouteAdd(&netlink.Route{LinkIndex: vpn.Attrs().Index, Dst: dst, Table: table}))
	}
	wantRules := func(ranges []netip.Prefix, want int, why string) {
		t.Helper()
		b.must(PreferMainTable(ranges))
		rules, err := netlink.RuleListFiltered(netlink.FAMILY_ALL, &netlink.Rule{Priority: rulePriority}, netlink.RT_FILTER_PRIORITY)
		if err != nil || len(rules) != want {
			t.Errorf("%s: rules %v, %v, want %d", why, rules, err, want)
		}
	}
	route("0.0.0.0/1", 0)
	route("fc00::/7", 0)
	wantRules(ranges, 0, "the main table")
	route("0.0.0.0/0", 52)
	wantRules(ranges, 1, "a default route in another table")
	route("::/0", 52)
	wantRules(ranges, 2, "for both families")
	wantRules(nil, 0, "removed")
	b.must(CheckRanges(map[string][]netip.Prefix{"cluster-cidr": ranges}))

	route("10.42.7.0/24", 52)
	if c, err := FindConflict(map[string][]netip.Prefix{"cluster-cidr": ranges}); err != nil || c == nil || c.Link != "vpn" {
		t.Errorf("a network in another table: %v, %v", c, err)
	}
}
