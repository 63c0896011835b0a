package lb

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"skiff/internal/host/netnstest"
)

// server is a box with an APIAddress, whose API answers with its number. The test does the work of Run, because that
// would leave the box's namespace.
type server struct {
	b   *box
	api *APIAddress
}

func newServer(t *testing.T, bridge netlink.Link, number byte, cluster string, a netip.Addr) server {
	s := server{newBox(t, bridge, number), NewAPIAddress(APIConfig{Address: netip.AddrPortFrom(a, 6443), Cluster: cluster})}
	s.b.inside(func() error {
		l, err := net.Listen("tcp", ":6443")
		must(t, err)
		t.Cleanup(func() { l.Close() })
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				fmt.Fprint(conn, number)
				conn.Close()
			}
		}()
		return nil
	})
	t.Cleanup(func() {
		if s.api.link != nil {
			s.api.link.close()
		}
	})
	return s
}

func (s server) sync() { s.b.inside(func() error { s.api.sync(); s.api.check(); return nil }) }

func (s server) problem() string { return fmt.Sprint(s.api.Problems(s.b.t.Context())) }

// ask returns the answer at a port of an address, or the error.
func ask(a netip.Addr, port uint16) string {
	conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(a, port).String(), time.Second/4)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	text, _ := io.ReadAll(conn)
	return string(text)
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("not in time: " + what)
		}
	}
}

func newBridge(t *testing.T) netlink.Link {
	netnstest.Enter(t)
	must(t, netlink.LinkAdd(&netlink.Bridge{Name: "lan", HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 1, 0}}))
	return setUp(t, "lan", "192.0.2.9/24", "2001:db8::9/64")
}

func TestAPIAddress(t *testing.T) {
	for _, a := range vips {
		t.Run(a.String(), func(t *testing.T) {
			lan := newBridge(t)
			one, two := newServer(t, lan, 1, "ours", a), newServer(t, lan, 2, "ours", a)
			answers := func(want string) func() bool { return func() bool { return ask(a, 6443) == want } }
			one.sync()
			await(t, "a server without a leader answers", answers("1"))
			if got := ask(a, 22); !strings.Contains(got, syscall.ECONNREFUSED.Error()) {
				t.Errorf("another port answers with %q", got)
			}
			two.api.hasLeader.Store(true)
			two.sync()
			await(t, "one with a leader takes over", func() bool { two.sync(); return answers("2")() })

			one.b.inside(func() error { conn := &nftables.Conn{}; conn.FlushRuleset(); return conn.Flush() })
			one.sync()
			one.b.inside(func() error {
				if got := ask(a, 6443); got != "1" || !one.api.IsLocal() {
					return errors.New("on a server, the address leads to " + got)
				}
				return nil
			})

			stranger := newServer(t, lan, 3, "theirs", a)
			stranger.api.hasLeader.Store(true)
			await(t, "another cluster leaves it alone", func() bool { stranger.sync(); return strings.Contains(stranger.problem(), two.b.mac.String()) })

			two.b.inside(func() error {
				two.api.stop()
				if tables, err := new(nftables.Conn).ListTables(); err != nil || len(tables) > 0 {
					return fmt.Errorf("the tables %v are left: %w", tables, err)
				}
				return nil
			})
			await(t, "a server that stops hands over", answers("1"))

			newBox(t, lan, 4).inside(func() error { setUp(t, "eth0", netip.PrefixFrom(a, a.BitLen()).String()); return nil })
			await(t, "a device gets its address", func() bool {
				one.sync()
				return strings.Contains(one.problem(), "02:00:00:00:00:04") && !one.api.link.owns(a) && one.api.IsLocal()
			})
		})
	}
}

func TestUnusableAPIAddress(t *testing.T) {
	lan, number := newBridge(t), byte(0)
	for _, c := range [][2]string{{"192.0.2.1", "APIAddressInUse"}, {"198.51.100.1", "APIAddressNotAnnounced"}, {"192.0.2.255", "APIAddressNotAnnounced"}} {
		number++
		s := newServer(t, lan, number, "ours", netip.MustParseAddr(c[0]))
		if s.sync(); !strings.Contains(s.problem(), c[1]) || s.api.IsLocal() || s.api.link != nil {
			t.Errorf("%s: the problems are %s, want %s, no rules and no election", c[0], s.problem(), c[1])
		}
	}
}

func TestPoolAddressInUse(t *testing.T) {
	lan := newBridge(t)
	node, device := newBox(t, lan, 1), newBox(t, lan, 2)
	device.inside(func() error { setUp(t, "eth0", vips[0].String()+"/24", vips[1].String()+"/64"); return nil })
	node.offer(true)
	b := &Balancer{announcer: node.announcer}
	await(t, "both addresses are reported", func() bool {
		node.probe(time.Now())
		return strings.Count(fmt.Sprint(b.Problems()), device.mac.String()) == 2
	})
}

func TestRivals(t *testing.T) {
	r, now, mac := newRivals(), time.Unix(1e9, 0), [macSize]byte(someMAC)
	if !r.see(now, vip, mac) || !r.hear(now, mac) || r.see(now, vip, mac) || len(r.since(now)) > 0 {
		t.Error("a node whose announcement overtakes its advertisement stays a rival")
	}
	if now = now.Add(peerMemory); !r.see(now, vip, mac) || len(r.since(now)) != 1 {
		t.Error("a box that has left the election is no rival")
	}
	if len(r.since(now.Add(time.Second))) > 0 {
		t.Error("a rival is not forgotten")
	}
}
