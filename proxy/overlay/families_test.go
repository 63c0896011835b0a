package overlay

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"

	"skiff/internal/host/hostnet"
	"skiff/internal/host/netnstest"
)

// TestFamiliesPass sends full-sized packets of both families between two nodes, in each mode, over each
// family, and over a link that is too narrow for IPv6 with the overlay's header. Run it with scripts/vm if
// the kernel has no WireGuard.
func TestFamiliesPass(t *testing.T) {
	for _, c := range []struct {
		mode      Mode
		v6        bool
		link, pod int
	}{
		{VXLAN, false, 1500, 1450}, {VXLAN, true, 1500, 1430}, {VXLAN, false, 1280, 1280}, {VXLAN, true, 1350, 1280},
		{HostGW, true, 1500, 1500}, {HostGW, false, 1280, 1280},
		{WireGuard, false, 1500, 1440}, {WireGuard, true, 1500, 1420}, {WireGuard, false, 1280, 1280}, {WireGuard, true, 1280, 1280},
	} {
		t.Run(fmt.Sprintf("%s/IPv6=%t/%d", c.mode, c.v6, c.link), func(t *testing.T) {
			netnstest.Enter(t)
			a, b := netnstest.New(t), netnstest.New(t)
			err := netlink.LinkAdd(&netlink.Veth{
				Name: "eth0", Namespace: netlink.NsFd(a.Fd()), PeerName: "eth0", PeerNamespace: netlink.NsFd(b.Fd()),
			})
			if err != nil {
				t.Fatal(err)
			}
			ends := []*end{newEnd(t, a, 1, c.mode, c.v6, c.link), newEnd(t, b, 2, c.mode, c.v6, c.link)}
			for i, e := range ends {
				e.overlay.updateNode(e.node)
				e.overlay.updateNode(ends[1-i].node)
				e.do(func() error { return e.overlay.sync(t.Context()) })
				if e.overlay.mtu != c.pod {
					t.Fatalf("the pods' MTU is %d, want %d", e.overlay.mtu, c.pod)
				}
			}
			for family, headers := range []int{20 + 8, 40 + 8} {
				from, to := ends[0].listen(family), ends[1].listen(family)
				if _, err := from.WriteTo(make([]byte, c.pod-headers), to.LocalAddr()); err != nil {
					t.Fatal(err)
				}
				if n, err := to.Read(make([]byte, c.pod)); err != nil || n != c.pod-headers {
					t.Errorf("%s has received %d bytes: %v", to.LocalAddr(), n, err)
				}
			}
		})
	}
}

// end is a node with both families in its own network namespace.
type end struct {
	t       *testing.T
	ns      ns.NetNS
	node    Node
	overlay *Overlay
}

func (e *end) do(f func() error) {
	e.t.Helper()
	err := e.ns.Do(func(ns.NetNS) error { return f() })
	if errors.Is(err, ErrUnsupported) {
		e.t.Skip(err)
	}
	if err != nil {
		e.t.Fatal(err)
	}
}

func newEnd(t *testing.T, in ns.NetNS, number int, mode Mode, v6 bool, mtu int) *end {
	uplink := list(t, fmt.Sprintf("192.0.2.%d/24,2001:db8::%[1]d/64", number), netip.ParsePrefix)
	if v6 {
		uplink[0], uplink[1] = uplink[1], uplink[0]
	}
	e := &end{t: t, ns: in, node: Node{
		Name: fmt.Sprint(number), Addresses: []netip.Addr{uplink[0].Addr(), uplink[1].Addr()},
		PodCIDRs: list(t, fmt.Sprintf("10.42.%d.0/24,fd00:42:0:%[1]d::/64", number), netip.ParsePrefix),
	}}
	var tables *kernelTables
	e.do(func() (err error) {
		if tables, err = openKernelTables(testLink); err != nil {
			return err
		}
		t.Cleanup(tables.close)
		e.overlay, err = New(Config{
			NodeName: e.node.Name, Mode: mode, Link: testLink, ClusterCIDRs: testRanges, KeyFile: filepath.Join(t.TempDir(), "key"), Logger: slog.New(slog.DiscardHandler),
		}, nil)
		if err != nil {
			return err
		}
		e.overlay.kernel = tables
		if mode == WireGuard {
			err = e.overlay.openWireguard()
		}
		return errors.Join(err, hostnet.SetSysctl("net/ipv6/conf/eth0/accept_dad", "0"))
	})
	e.node.PublicKey = e.overlay.publicKey
	box := realBox{tables, t}
	box.setUp(Uplink{Name: "eth0", MTU: mtu, Prefixes: uplink})
	box.setUp(Uplink{Name: "lo", MTU: 65536, Prefixes: list(t, fmt.Sprintf("10.42.%d.1/32,fd00:42:0:%[1]d::1/128", number), netip.ParsePrefix)})
	return e
}

// listen returns a socket with the address of a pod of the node, for the index of a family.
func (e *end) listen(family int) (conn *net.UDPConn) {
	e.do(func() (err error) {
		// A new address of IPv6 is tentative for a moment, even on loopback.
		for deadline := time.Now().Add(10 * time.Second); conn == nil && time.Now().Before(deadline); {
			conn, err = net.ListenUDP("udp", &net.UDPAddr{IP: e.node.PodCIDRs[family].Addr().Next().AsSlice()})
		}
		if err != nil {
			return err
		}
		e.t.Cleanup(func() { conn.Close() })
		return conn.SetDeadline(time.Now().Add(20 * time.Second))
	})
	return conn
}
