package hostnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/host/netnstest"
)

// box is the network namespace of a test.
type box struct{ *testing.T }

func newBox(t *testing.T) box {
	t.Helper()
	netnstest.Enter(t)
	return box{t}
}

func (b box) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// cable adds a link that is up. If it is plugged in, its other end is up, too.
func (b box) cable(name string, plugged bool) netlink.Link {
	b.Helper()
	b.must(netlink.LinkAdd(&netlink.Veth{Name: name, PeerName: name + "-far"}))
	link, err := netlink.LinkByName(name)
	b.must(err)
	b.must(netlink.LinkSetUp(link))
	far, err := netlink.LinkByName(name + "-far")
	b.must(err)
	state := netlink.LinkOperState(netlink.OperLowerLayerDown)
	if plugged {
		b.must(netlink.LinkSetUp(far))
		state = netlink.OperUp
	}
	// The kernel reports the carrier a moment later, after other states.
	for deadline := time.Now().Add(20 * time.Second); link.Attrs().OperState != state; runtime.Gosched() {
		if time.Now().After(deadline) {
			b.Fatalf("link %s is %s, not %s", name, link.Attrs().OperState, state)
		}
		link, err = netlink.LinkByName(name)
		b.must(err)
	}
	return link
}

func (b box) add(link netlink.Link, addr string) {
	b.Helper()
	a, err := netlink.ParseAddr(addr)
	b.must(err)
	b.must(netlink.AddrAdd(link, a))
}

func (b box) del(link netlink.Link, addr string) {
	b.Helper()
	a, err := netlink.ParseAddr(addr)
	b.must(err)
	b.must(netlink.AddrDel(link, a))
}

func (b box) gateway(link netlink.Link, via string, metric int) {
	b.Helper()
	b.must(netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: netip.MustParseAddr(via).AsSlice(), Priority: metric}))
}

// found returns the result of find as text.
func (b box) found(last string) string {
	b.Helper()
	pods := netip.MustParsePrefix("10.42.0.0/16")
	var m memory
	m.primary.last.addr, _ = netip.ParseAddr(last)
	ips, err := Selector{Ranges: []netip.Prefix{pods}}.find(&m)
	if errors.Is(err, ErrNoAddress) {
		return ""
	}
	b.must(err)
	return text(ips)
}

func addrs(s string) (list []netip.Addr) {
	for f := range strings.FieldsSeq(s) {
		list = append(list, netip.MustParseAddr(f))
	}
	return list
}

func text(ips []netip.Addr) string {
	var s []string
	for _, ip := range ips {
		s = append(s, ip.String())
	}
	return strings.Join(s, " ")
}

func TestFindPrefersTheDefaultRouteAndStays(t *testing.T) {
	b := newBox(t)
	want := func(last, ip, why string) {
		t.Helper()
		if got := b.found(last); got != ip {
			t.Errorf("%s: found %q, want %q", why, got, ip)
		}
	}
	want("", "", "nothing but loopback")
	b.add(b.cable("pods", true), "10.42.0.1/24")
	want("", "", "only a bridge of an earlier run")

	b.add(b.cable("idle", false), "172.17.0.1/16")
	want("", "172.17.0.1", "a link without a carrier is better than nothing")
	eth := b.cable("eth", true)
	b.add(eth, "192.0.2.7/24")
	want("", "192.0.2.7", "a link with a carrier")
	want("172.17.0.1", "172.17.0.1", "what it had, while none has a route")
	want("203.0.113.9", "192.0.2.7", "what it had is gone")

	b.gateway(eth, "192.0.2.1", 200)
	want("172.17.0.1", "192.0.2.7", "the only one with a default route")
	wifi := b.cable("wifi", true)
	b.add(wifi, "198.51.100.7/24")
	b.gateway(wifi, "198.51.100.1", 100)
	want("", "198.51.100.7", "the route of the least metric")
	want("192.0.2.7", "192.0.2.7", "a second uplink does not rename the box")

	b.must(netlink.RouteAdd(&netlink.Route{Type: unix.RTN_BLACKHOLE, Dst: &net.IPNet{IP: net.IPv4zero.To4(), Mask: net.CIDRMask(0, 32)}, Priority: 1}))
	want("", "198.51.100.7", "a default route to nowhere leads not out")
}

// TestFindIPv6 checks that an address of IPv6 is used if there is no other one, or only it is wanted.
func TestFindIPv6(t *testing.T) {
	b := newBox(t)
	eth := b.cable("eth", true)
	add := func(address string, preferred int) {
		t.Helper()
		a, err := netlink.ParseAddr(address)
		b.must(err)
		a.Flags, a.ValidLft, a.PreferedLft = unix.IFA_F_NODAD, 1000, preferred
		b.must(netlink.AddrAdd(eth, a))
	}
	add("2001:db8::99/64", 0)
	b.selects(Selector{}, "", "a deprecated address")
	add("2001:db8::7/64", 1000)
	b.selects(Selector{}, "2001:db8::7", "IPv6 alone")
	b.selects(selector("10.42.0.0/16"), "", "IPv6 alone in a cluster of IPv4")
	b.add(b.cable("idle", false), "192.0.2.7/24")
	b.selects(Selector{}, "192.0.2.7", "both")
	b.selects(selector("fd42::/48"), "2001:db8::7", "both in a cluster of IPv6")
}

func selector(ranges ...string) (s Selector) {
	for _, r := range ranges {
		s.Ranges = append(s.Ranges, netip.MustParsePrefix(r))
	}
	return s
}

func (b box) selects(s Selector, want, why string) {
	b.Helper()
	if ips, err := s.Find(); text(ips) != want || (want == "") != errors.Is(err, ErrNoAddress) {
		b.Errorf("%s: found %v, %v, want %q", why, ips, err, want)
	}
}

// add6 adds an address that is usable at once. Its lifetime is in seconds; 0 means forever.
func (b box) add6(link netlink.Link, addr string, flags, lifetime int) {
	b.Helper()
	a, err := netlink.ParseAddr(addr)
	b.must(err)
	a.Flags, a.ValidLft, a.PreferedLft = unix.IFA_F_NODAD|flags, lifetime, lifetime
	b.must(netlink.AddrAdd(link, a))
}

func TestFindBothFamilies(t *testing.T) {
	b := newBox(t)
	both := selector("10.42.0.0/16", "fd42::/48")
	eth, docker, tunnel := b.cable("eth", true), b.cable("docker", true), b.cable("tunnel", true)
	b.add(eth, "192.0.2.7/24")
	b.gateway(eth, "192.0.2.1", 0)
	b.add6(docker, "fd00:d::1/64", 0, 0)
	b.selects(both, "192.0.2.7", "a bridge of another program")
	b.add6(tunnel, "2001:db8:6::2/64", 0, 0)
	b.gateway(tunnel, "2001:db8:6::1", 0)
	b.selects(both, "192.0.2.7 2001:db8:6::2", "an uplink for IPv6")

	b.must(SetSysctl("net/ipv6/conf/eth/use_tempaddr", "2"))
	b.must(SetSysctl("net/ipv6/conf/eth/accept_dad", "0"))
	b.add6(eth, "2001:db8::7/64", unix.IFA_F_MANAGETEMPADDR, 1000)
	b.selects(both, "192.0.2.7 2001:db8::7", "the same link, which also has a temporary address")
	b.add6(eth, "2001:db8:1::7/64", 0, 0)
	b.add6(eth, "2001:db8:2::7/64", 0, 1000)
	b.selects(both, "192.0.2.7 2001:db8:1::7", "a configured address")
	b.selects(selector("fd42::/48", "10.42.0.0/16"), "2001:db8:6::2 192.0.2.7", "IPv6 first")

	both.Link = "vpn"
	b.selects(both, "", "a missing interface")
	b.add(b.cable("vpn", true), "100.64.0.7/32")
	b.selects(both, "100.64.0.7", "the chosen interface")
}

// keeps returns a function that checks the addresses of a node that has been running since the call.
func (b box) keeps(s Selector) func(want, why string) {
	var m memory
	return func(want, why string) {
		b.Helper()
		if ips, err := s.find(&m); text(ips) != want || err != nil && !errors.Is(err, ErrNoAddress) {
			b.Errorf("%s: found %v, %v, want %q", why, ips, err, want)
		}
	}
}

func TestFloatingAddresses(t *testing.T) {
	b, s := newBox(t), selector("10.42.0.0/16")
	b.must(SetSysctl("net/ipv4/conf/all/promote_secondaries", "1"))
	eth, want := b.cable("eth", true), b.keeps(s)
	b.add(eth, "192.0.2.100/32")
	want("192.0.2.100", "nothing else after a boot")
	b.add(eth, "192.0.2.7/24")
	want("192.0.2.7", "the lease arrives")
	b.gateway(eth, "192.0.2.1", 0)
	b.selects(s, "192.0.2.7", "a restart")

	b.del(eth, "192.0.2.7/24")
	want("", "the lease is lost")
	b.add(b.cable("vrrp", true), "192.0.2.101/32")
	want("", "keepalived adds an address on a link of its own")
	b.add(eth, "192.0.2.8/24")
	want("192.0.2.8", "a new lease")

	b.add(eth, "192.0.2.102/24")
	want("192.0.2.8", "a second address in the network")
	b.del(eth, "192.0.2.8/24")
	want("192.0.2.102", "it may be meant to replace the first")
	b.add(eth, "192.0.2.103/24")
	want("192.0.2.102", "a third one")
	b.add(eth, "192.0.2.8/24")
	want("192.0.2.8", "the first is back")
}

func TestAddressOfACloud(t *testing.T) {
	b := newBox(t)
	eth, private, want := b.cable("eth", true), b.cable("private", true), b.keeps(Selector{})
	b.add(private, "10.0.0.2/24")
	want("10.0.0.2", "the private network comes first")
	b.add(eth, "203.0.113.7/32")
	b.add(eth, "198.51.100.7/24")
	b.must(netlink.RouteAdd(&netlink.Route{LinkIndex: eth.Attrs().Index, Gw: net.IPv4(172, 31, 1, 1), Flags: int(netlink.FLAG_ONLINK)}))
	want("203.0.113.7", "the gateway is in no network")
}

func TestStableIPv6(t *testing.T) {
	b, s := newBox(t), selector("fd42::/48")
	eth, want := b.cable("eth", true), b.keeps(s)
	b.add6(eth, "2001:db8:1::7/64", 0, 1000)
	want("2001:db8:1::7", "the only one")
	b.add6(eth, "fd00::7/64", 0, 1000)
	b.add6(eth, "2001:db8:2::7/64", 0, 1000)
	b.add6(eth, "fd00::1/128", 0, 0)
	want("2001:db8:1::7", "it is still there")
	b.selects(s, "fd00::7", "a restart")
	b.del(eth, "2001:db8:1::7/64")
	want("fd00::7", "the provider's prefix has changed")
	b.add6(eth, "2001:db8:3::7/64", 0, 1000)
	want("fd00::7", "it changes again")

	b.must(SetSysctl("net/ipv6/conf/eth/use_tempaddr", "2"))
	b.add6(eth, "2001:db8:4::7/64", unix.IFA_F_MANAGETEMPADDR, 1000)
	b.add(b.cable("docker", true), "172.17.0.1/16")
	others, err := Siblings(addrs("fd00::7"))
	if slices.SortFunc(others, netip.Addr.Compare); text(others) != "2001:db8:2::7 2001:db8:3::7 2001:db8:4::7 fd00::1" || err != nil {
		t.Errorf("the other addresses are %v, %v", others, err)
	}
}

func TestWatchFollows(t *testing.T) {
	b := newBox(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	eth := b.cable("eth", true)
	b.add(eth, "192.0.2.7/24")
	// Watch must run on this thread, which is in the namespace. Each step starts when the
	// previous one was reported.
	steps := []struct {
		want string
		then func()
	}{
		{"192.0.2.7", func() {
			// This is what a DHCP client does: it removes the old address first. The moment without
			// an address is not reported.
			b.del(eth, "192.0.2.7/24")
			b.add(eth, "192.0.2.8/24")
		}},
		{"192.0.2.8", func() {
			b.add(b.cable("wifi", true), "198.51.100.7/24") // not better
			b.must(netlink.LinkSetDown(eth))
		}},
		{"198.51.100.7", func() {
			b.must(netlink.LinkSetUp(eth))
			b.gateway(eth, "192.0.2.1", 0)
		}},
		{"192.0.2.8", cancel},
	}
	var got []string
	err := Selector{}.Watch(ctx, func(ips []netip.Addr) {
		got = append(got, text(ips))
		steps[len(got)-1].then()
	})
	var want []string
	for _, s := range steps {
		want = append(want, s.want)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("told %q, %v, want %q", got, err, want)
	}
}
