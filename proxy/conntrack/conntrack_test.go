package conntrack

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"

	"skiff/internal/host/conntrack"
	"skiff/internal/host/netnstest"
	"skiff/proxy/service"
)

func frontend(s string) service.Frontend {
	ap := netip.MustParseAddrPort(s)
	return service.Frontend{Addr: ap.Addr(), Protocol: service.UDP, Port: ap.Port()}
}

func backend(serving ...string) *service.Backend {
	b := &service.Backend{}
	for _, ep := range serving {
		b.Serving = append(b.Serving, netip.MustParseAddrPort(ep))
	}
	return b
}

func TestChanges(t *testing.T) {
	s := &stale{frontends: map[service.Frontend]serving{}, own: map[netip.Addr]bool{netip.MustParseAddr("192.0.2.1"): true}}
	for _, c := range []service.Change{
		{Frontend: frontend("10.43.0.1:53"), Old: backend("10.42.0.1:53", "10.42.0.2:53"), New: backend("10.42.0.2:53")},
		{Frontend: frontend("0.0.0.0:30053"), Old: backend("10.42.0.3:53")},
		{Frontend: frontend("10.43.0.2:53"), Old: backend(), New: backend("10.42.0.4:53")},
		{Frontend: frontend("10.43.0.3:53"), Old: backend("10.42.0.5:53"), New: backend("10.42.0.5:53")},
		{Frontend: frontend("10.43.0.4:53"), Old: backend("10.42.0.6:53"), New: backend()},
	} {
		s.add(c)
	}
	for _, tc := range []struct {
		name, to, from string
		want           bool
	}{
		{"to an endpoint that is gone", "10.43.0.1:53", "10.42.0.1:53", true},
		{"to another port of an endpoint", "10.43.0.1:53", "10.42.0.2:54", true},
		{"to an endpoint that serves", "10.43.0.1:53", "10.42.0.2:53", false},
		{"to another port", "10.43.0.1:54", "10.42.0.1:53", false},
		{"a node port that is gone", "192.0.2.1:30053", "10.42.0.3:53", true},
		{"the node port on loopback", "127.0.0.9:30053", "10.42.0.3:53", true},
		{"the same port of this node's own process", "192.0.2.1:30053", "192.0.2.1:30053", false},
		{"the same port of another box", "192.0.2.9:30053", "192.0.2.9:30053", false},
		{"not forwarded before there was an endpoint", "10.43.0.2:53", "10.43.0.2:53", true},
		{"forwarded to the first endpoint", "10.43.0.2:53", "10.42.0.4:53", false},
		{"nothing changed about who serves", "10.43.0.3:53", "10.42.0.9:53", false},
		{"the last endpoint is gone", "10.43.0.4:53", "10.42.0.6:53", true},
	} {
		if got := s.match(&conntrack.Entry{Destination: netip.MustParseAddrPort(tc.to), ReplySource: netip.MustParseAddrPort(tc.from)}); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
}

// TestKernel creates entries in the kernel's table and checks which ones remain.
func TestKernel(t *testing.T) {
	config := Config{
		ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16"), netip.MustParsePrefix("fd43::/112")},
		LocalDNS:     []netip.Addr{netip.MustParseAddr("10.43.0.10")},
	}
	rules := service.Rules{
		frontend("10.43.0.1:53"):  backend("10.42.0.2:53"),
		frontend("10.43.0.2:53"):  backend("10.42.0.2:53"),
		frontend("0.0.0.0:30053"): backend("10.42.0.2:53"),
		frontend("[fd43::1]:53"):  backend("[fd42::2]:53"),
	}
	var changes []service.Change
	for f, b := range rules {
		changes = append(changes, service.Change{Frontend: f, New: b})
	}
	many := slices.Clone(changes)
	for port := range maxPorts {
		many = append(many, service.Change{Frontend: frontend(fmt.Sprintf("10.43.0.3:%d", 1+port)), New: backend()})
	}
	for _, tc := range []struct {
		name string
		tell func(*Cleaner)
		// gone means that entries of removed services are removed, too.
		gone bool
	}{
		{"all", func(c *Cleaner) { c.AfterReset(rules) }, true},
		{"changes", func(c *Cleaner) { c.AfterApply(changes) }, false},
		{"changes of many ports", func(c *Cleaner) { c.AfterApply(many) }, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			enter(t)
			var removed Removed
			reported := make(chan error)
			config.Report = func(r Removed, _ time.Duration, err error) { removed = r; reported <- err }
			c, err := New(config)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			wg.Go(func() { c.Run(ctx) })
			defer func() { cancel(); wg.Wait(); c.Close() }()
			var want []string
			for client, e := range []struct {
				protocol service.Protocol
				to, from string
				left     bool
			}{
				{service.UDP, "10.43.0.1:53", "10.42.0.1:53", false},
				{service.TCP, "10.43.0.1:53", "10.42.0.1:53", true}, // TCP entries are ignored
				{service.UDP, "[fd43::1]:53", "[fd42::1]:53", false},
				{service.UDP, "[fd43::1]:53", "[fd42::2]:53", true},
				{service.UDP, "10.43.0.1:54", "10.42.0.4:53", !tc.gone},
				{service.UDP, "192.0.2.1:30053", "10.42.0.3:53", false},
				{service.UDP, "10.43.0.2:53", "10.42.0.2:53", true},
				{service.UDP, "10.43.0.10:53", "10.43.0.10:53", true},    // served by this node
				{service.UDP, "10.43.0.10:53", "10.42.0.4:53", !tc.gone}, // was served by a pod
				{service.UDP, "192.0.2.1:9999", "192.0.2.1:9999", true},
				{service.UDP, "203.0.113.1:30053", "203.0.113.1:30053", true},
			} {
				remember(t, e.protocol, e.to, e.from, 1024+client)
				if e.left {
					want = append(want, e.to+" "+e.from)
				}
			}
			tc.tell(c)
			err = <-reported
			if v4 := map[bool]int{true: 4, false: 2}[tc.gone]; err != nil || removed[false] != v4 || removed[true] != 1 {
				t.Errorf("removed %v entries, %v; want %d for IPv4 and 1 for IPv6", removed, err, v4)
			}
			slices.Sort(want)
			if got := remembered(t); !slices.Equal(got, want) {
				t.Errorf("remaining:\n%q\nwant:\n%q", got, want)
			}
		})
	}
}

// TestNextChange changes the rules again before the entries of the first change's old endpoints are
// removed. The entries of the new endpoints must stay.
func TestNextChange(t *testing.T) {
	f, gone := frontend("10.43.0.1:53"), frontend("10.43.0.2:53")
	first, second, third := backend("10.42.0.1:53"), backend("10.42.0.2:53"), backend("10.42.0.3:53")
	for _, tc := range []struct {
		name string
		tell func(*Cleaner)
	}{
		{"changes", func(c *Cleaner) {
			c.AfterApply([]service.Change{{Frontend: f, Old: first, New: second}, {Frontend: gone, Old: first}})
		}},
		{"all", func(c *Cleaner) { c.AfterReset(service.Rules{f: second}) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := Cleaner{cfg: Config{ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}}, next: newStale(), now: newStale()}
			tc.tell(&c)
			c.now, c.next = c.next, newStale()
			c.BeforeApply([]service.Change{{Frontend: f, Old: second, New: third}, {Frontend: gone, New: third}})
			for _, e := range []struct {
				to, from string
				want     bool
			}{
				{"10.43.0.1:53", "10.42.0.1:53", true},
				{"10.43.0.1:53", "10.42.0.2:53", false},
				{"10.43.0.1:53", "10.42.0.3:53", false},
				{"10.43.0.2:53", "10.42.0.1:53", true},
				{"10.43.0.2:53", "10.42.0.3:53", false},
			} {
				if got := c.isStale(&conntrack.Entry{Destination: netip.MustParseAddrPort(e.to), ReplySource: netip.MustParseAddrPort(e.from)}); got != e.want {
					t.Errorf("entry of %s at %s is stale: %v, want %v", e.to, e.from, got, e.want)
				}
			}
		})
	}
}

// enter moves the test to a new network namespace in which the node's address is 192.0.2.1.
func enter(t testing.TB) {
	t.Helper()
	netnstest.Enter(t)
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	addr, _ := netlink.ParseAddr("192.0.2.1/32")
	if err := netlink.AddrAdd(lo, addr); err != nil {
		t.Fatal(err)
	}
}

// remember creates a conntrack entry for a client that sent packets to an address and gets replies
// from another one.
func remember(t testing.TB, protocol service.Protocol, to, from string, port int) {
	t.Helper()
	sent, answered := netip.MustParseAddrPort(to), netip.MustParseAddrPort(from)
	client := netip.MustParseAddr("10.42.9.9")
	if sent.Addr().Is6() {
		client = netip.MustParseAddr("fd42::9")
	}
	f := netlink.ConntrackFlow{
		FamilyType: uint8(conntrack.FamilyOf(sent.Addr())), TimeOut: 100,
		Forward: netlink.IPTuple{Protocol: uint8(protocol), SrcIP: client.AsSlice(), SrcPort: uint16(port), DstIP: sent.Addr().AsSlice(), DstPort: sent.Port()},
		Reverse: netlink.IPTuple{Protocol: uint8(protocol), SrcIP: answered.Addr().AsSlice(), SrcPort: answered.Port(), DstIP: client.AsSlice(), DstPort: uint16(port)},
	}
	if protocol == service.TCP {
		f.ProtoInfo = &netlink.ProtoInfoTCP{State: nl.TCP_CONNTRACK_ESTABLISHED}
	}
	if err := netlink.ConntrackCreate(netlink.ConntrackTable, netlink.InetFamily(f.FamilyType), &f); err != nil {
		t.Skipf("cannot create conntrack entries: %v", err)
	}
}

// remembered returns the destination and the source of replies of all entries, sorted.
func remembered(t *testing.T) (list []string) {
	t.Helper()
	for _, family := range []conntrack.Family{conntrack.V4, conntrack.V6} {
		flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, netlink.InetFamily(family))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range flows {
			list = append(list, addrPort(f.Forward.DstIP, f.Forward.DstPort)+" "+addrPort(f.Reverse.SrcIP, f.Reverse.SrcPort))
		}
	}
	slices.Sort(list)
	return list
}

func addrPort(ip net.IP, port uint16) string { return net.JoinHostPort(ip.String(), fmt.Sprint(port)) }

// BenchmarkChanged measures a change of a UDP service on a node with many unrelated connections.
func BenchmarkChanged(b *testing.B) {
	for _, connections := range []int{0, 10_000, 50_000} {
		b.Run(fmt.Sprint(connections), func(b *testing.B) {
			enter(b)
			for port := range connections {
				remember(b, service.TCP, "10.43.0.1:80", "10.42.0.1:80", 1+port)
			}
			c, err := New(Config{})
			if err != nil {
				b.Fatal(err)
			}
			defer c.Close()
			changes := []service.Change{{Frontend: frontend("10.43.0.2:53"), New: backend("10.42.0.2:53")}}
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				c.AfterApply(changes)
				if _, err := c.clean(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
