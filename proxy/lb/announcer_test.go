package lb

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
	"skiff/internal/host/netnstest"
)

var vips = []netip.Addr{vip, netip.MustParseAddr("2001:db8::f0")}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func setUp(t *testing.T, name string, addresses ...string) netlink.Link {
	t.Helper()
	l, err := netlink.LinkByName(name)
	must(t, err)
	must(t, hostnet.SetSysctl("net/ipv6/conf/"+name+"/accept_dad", "0"))
	must(t, netlink.LinkSetUp(l))
	for _, text := range addresses {
		a, err := netlink.ParseAddr(text)
		must(t, err)
		a.Flags = unix.IFA_F_NODAD
		must(t, netlink.AddrAdd(l, a))
	}
	return l
}

// box is a namespace with an announcer, connected to a bridge in the test's namespace.
type box struct {
	t   *testing.T
	ns  ns.NetNS
	mac net.HardwareAddr
	*announcer
}

func newBox(t *testing.T, bridge netlink.Link, number byte) *box {
	b := &box{t: t, ns: netnstest.New(t), mac: net.HardwareAddr{2, 0, 0, 0, 0, number}}
	port := fmt.Sprint("port", number)
	must(t, netlink.LinkAdd(&netlink.Veth{
		Name: port, MasterIndex: bridge.Attrs().Index,
		PeerName: "eth0", PeerNamespace: netlink.NsFd(b.ns.Fd()), PeerHardwareAddr: b.mac,
	}))
	setUp(t, port)
	b.inside(func() error {
		setUp(t, "eth0", fmt.Sprintf("192.0.2.%d/24", number), fmt.Sprintf("2001:db8::%d/64", number))
		program, err := net.Listen("tcp", ":22")
		must(t, err)
		t.Cleanup(func() { program.Close() })
		return errors.Join(hostnet.SetSysctl("net/ipv4/ip_forward", "1"), hostnet.SetSysctl("net/ipv6/conf/all/forwarding", "1"))
	})
	b.start()
	t.Cleanup(func() {
		for _, l := range b.links {
			b.close(l)
		}
		must(t, b.follow(false))
	})
	return b
}

// inside runs f in the box's namespace, on the test's own thread.
func (b *box) inside(f func() error) {
	b.t.Helper()
	outside, err := ns.GetCurrentNS()
	must(b.t, err)
	defer outside.Close()
	must(b.t, b.ns.Set())
	must(b.t, errors.Join(f(), outside.Set()))
}

func (b *box) start() {
	b.announcer = &announcer{
		self: idOf(b.mac.String()), changed: make(chan struct{}), taken: func(netip.Addr) {}, skipped: func(netip.Addr, string) {}, links: map[iface]*link{},
	}
}

func (b *box) offer(eligible bool) {
	b.t.Helper()
	b.inside(func() error { return b.sync(map[netip.Addr]bool{vips[0]: eligible, vips[1]: eligible}, view{}) })
}

// receives waits until the test's namespace sends packets for the addresses to the box, and these reach no
// program there.
func (b *box) receives(when string) {
	b.t.Helper()
	for _, a := range vips {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(a, 22).String(), time.Second/4)
			if err == nil {
				conn.Close()
				b.t.Fatalf("%s: a program answers at %s", when, a)
			}
			if errors.Is(err, syscall.ECONNREFUSED) && slices.Equal(neighbour(b.t, a).HardwareAddr, b.mac) {
				break
			}
			if time.Now().After(deadline) {
				b.t.Fatalf("%s: %s is at %s, want %s: %v", when, a, neighbour(b.t, a).HardwareAddr, b.mac, err)
			}
		}
	}
}

func neighbour(t *testing.T, a netip.Addr) *netlink.Neigh {
	list, err := hostnet.Dump(func() ([]netlink.Neigh, error) { return netlink.NeighList(0, netlink.FAMILY_ALL) })
	must(t, err)
	if i := slices.IndexFunc(list, func(n netlink.Neigh) bool { return hostnet.AddrOf(n.IP) == a }); i >= 0 {
		return &list[i]
	}
	return &netlink.Neigh{}
}

func forgetNeighbours(t *testing.T) {
	for _, a := range vips {
		must(t, netlink.NeighDel(neighbour(t, a)))
	}
}

// TestAnnouncer runs two announcers against the kernel's ARP and neighbour discovery.
func TestAnnouncer(t *testing.T) {
	netnstest.Enter(t)
	must(t, netlink.LinkAdd(&netlink.Bridge{Name: "lan", HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 1, 0}}))
	bridge := setUp(t, "lan", "192.0.2.9/24", "2001:db8::9/64")
	// The client never checks its entries again, so only announcements can change them.
	for _, family := range []string{"ipv4", "ipv6"} {
		must(t, hostnet.SetSysctl("net/"+family+"/neigh/lan/delay_first_probe_time", "600"))
	}
	one, two := newBox(t, bridge, 1), newBox(t, bridge, 2)
	one.offer(true)
	two.offer(false)
	one.receives("at first")
	forgetNeighbours(t)
	one.receives("after a question")

	two.offer(true)
	for _, l := range one.links {
		one.close(l)
	}
	two.receives("after the owner was killed")

	two.inside(two.stop)
	forgetNeighbours(t)
	two.receives("while no announcer runs")
	two.start()
	two.offer(true)
	two.inside(func() error {
		if parked, err := unpark(vips); err != nil || len(parked) > 0 {
			return fmt.Errorf("%v are still parked: %w", parked, err)
		}
		conn := &nftables.Conn{}
		conn.FlushRuleset()
		return conn.Flush()
	})
	two.inside(func() error {
		if !two.checkGuard() {
			return errors.New("the loss of the guard is not noticed")
		}
		return nil
	})
	two.offer(true)
	forgetNeighbours(t)
	two.receives("after a restart")

	one.offer(true)
	two.inside(two.stop)
	one.receives("after a handover")
	one.inside(one.stop)
	for _, b := range []*box{one, two} {
		b.inside(func() error {
			must(t, Remove())
			n, err := readNetworks()
			must(t, err)
			tables, err := (&nftables.Conn{}).ListTables()
			if len(tables) > 0 || n.own[vips[0]] || n.own[vips[1]] {
				t.Errorf("the tables %v and the addresses %v are left", tables, n.own)
			}
			return err
		})
	}
}

// TestForeignAddresses checks that a pool cannot cut a box off, and that other networks get no frames.
func TestForeignAddresses(t *testing.T) {
	netnstest.Enter(t)
	must(t, netlink.LinkAdd(&netlink.Bridge{Name: "lan"}))
	b, far := newBox(t, setUp(t, "lan"), 1), netip.MustParseAddr("198.51.100.1")
	skipped := 0
	b.skipped = func(netip.Addr, string) { skipped++ }
	b.inside(func() error {
		return b.sync(map[netip.Addr]bool{netip.MustParseAddr("192.0.2.1"): true, far: true}, view{})
	})
	if skipped != 2 || len(b.links) > 0 || !slices.Equal(b.guarded, []netip.Addr{far}) {
		t.Errorf("%d addresses are skipped, there are %d links, and %v are guarded", skipped, len(b.links), b.guarded)
	}
}
