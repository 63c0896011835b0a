package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
	"skiff/internal/host/netnstest"
	"skiff/runtime/cni"
	"skiff/test/e2e/frame"
)

// inbox receives packets on a UDP port of a namespace.
type inbox struct {
	t    *testing.T
	conn net.PacketConn
}

func newInbox(t *testing.T, in ns.NetNS, port uint16) inbox {
	t.Helper()
	var conn net.PacketConn
	if err := in.Do(func(ns.NetNS) (err error) { conn, err = net.ListenPacket("udp", fmt.Sprintf(":%d", port)); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return inbox{t, conn}
}

// until returns the packets received before the one with the given text.
func (i inbox) until(last string) (texts []string) {
	i.t.Helper()
	_ = i.conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	for buffer := make([]byte, 100); ; {
		n, _, err := i.conn.ReadFrom(buffer)
		if err != nil {
			i.t.Fatalf("%q was not received: %v", last, err)
		}
		if string(buffer[:n]) == last {
			return texts
		}
		texts = append(texts, string(buffer[:n]))
	}
}

// endpoint holds the addresses of a pod or node.
type endpoint struct {
	mac    net.HardwareAddr
	v4, v6 netip.Addr
}

func endpointOf(t *testing.T, in ns.NetNS, link string) (e endpoint) {
	t.Helper()
	if err := in.Do(func(ns.NetNS) error {
		l, err := netlink.LinkByName(link)
		if err != nil {
			return err
		}
		addrs, err := netlink.AddrList(l, netlink.FAMILY_ALL)
		for _, a := range addrs {
			ip, _ := netip.AddrFromSlice(a.IP)
			switch {
			case ip.Unmap().Is4():
				e.v4 = ip.Unmap()
			case !ip.IsLinkLocalUnicast():
				e.v6 = ip
			}
		}
		e.mac = l.Attrs().HardwareAddr
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return e
}

func port(a netip.Addr) netip.AddrPort { return netip.AddrPortFrom(a, 9000) }

// TestPodsSendAsThemselves checks that packets that a pod sends with other addresses than its own,
// or not through the node, are dropped, also after another program has removed the filters.
func TestPodsSendAsThemselves(t *testing.T) {
	h := newHost(t)
	conf := h.conf(func(c map[string]any) {
		c["ranges"] = []any{map[string]any{"subnet": "10.77.0.0/24"}, map[string]any{"subnet": "fd77::/64"}}
	})
	mallory, victim := h.add("mallory", conf), h.add("victim", conf)
	m, v, node := endpointOf(t, mallory.ns, "eth0"), endpointOf(t, victim.ns, "eth0"), endpointOf(t, h.ns, "skt0")
	inboxes := map[string]inbox{"node": newInbox(t, h.ns, 9000), "victim": newInbox(t, victim.ns, 9000)}
	attack := func() {
		t.Helper()
		for name, f := range hostile(m, v, node) {
			if err := mallory.ns.Do(func(ns.NetNS) error { return frame.Send("eth0", f) }); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		for who, to := range map[string]endpoint{"node": node, "victim": v} {
			for _, pair := range [][2]netip.Addr{{m.v4, to.v4}, {m.v6, to.v6}} {
				protocol := uint16(frame.IPv4)
				if pair[0].Is6() {
					protocol = frame.IPv6
				}
				last := frame.Ethernet(node.mac, m.mac, protocol, frame.UDP(port(pair[0]), port(pair[1]), "last"))
				if err := mallory.ns.Do(func(ns.NetNS) error { return frame.Send("eth0", last) }); err != nil {
					t.Fatal(err)
				}
				if got := inboxes[who].until("last"); len(got) > 0 {
					t.Errorf("%s received %q", who, got)
				}
			}
		}
	}
	attack()
	h.secure()
	cfg := cni.Config{Bridge: "skt0", Table: "skt-hostports", StateDir: h.stateDir}
	guarded := func() (there bool) {
		if err := h.ns.Do(func(ns.NetNS) (err error) { there, err = cfg.HasAntiSpoofing(); return err }); err != nil {
			t.Fatal(err)
		}
		return there
	}
	if !guarded() {
		t.Fatal("the filters do not exist")
	}
	flushRules(t, h.ns)
	if guarded() {
		t.Fatal("the filters still exist")
	}
	h.secure()
	attack()
	serve(t, victim.ns, 80, "victim")
	for _, address := range []string{v.v4.String(), "[" + v.v6.String() + "]"} {
		for who, from := range map[string]ns.NetNS{"node": h.ns, "pod": mallory.ns} {
			if got := ask(from, "tcp", address+":80"); got != "victim" {
				t.Errorf("%s to %s: %q", who, address, got)
			}
		}
	}
}

// TestPodsAreNoNodes checks that a pod cannot send overlay packets to the node, but can use VXLAN
// with another VNI, for example as a node of another cluster.
func TestPodsAreNoNodes(t *testing.T) {
	h := newHost(t)
	mallory := h.add("mallory", h.conf(nil))
	m, node := endpointOf(t, mallory.ns, "eth0"), endpointOf(t, h.ns, "skt0")
	box := newInbox(t, h.ns, hostnet.VXLANPort)
	h.secure()
	wrapped := func(id uint32) []byte {
		text := string(binary.BigEndian.AppendUint32([]byte{8, 0, 0, 0}, id<<8)) + "a frame"
		return frame.UDP(port(m.v4), netip.AddrPortFrom(node.v4, hostnet.VXLANPort), text)
	}
	split := frame.Split(wrapped(hostnet.VXLANID), 8)
	own := wrapped(7)
	for _, packet := range [][]byte{wrapped(hostnet.VXLANID), split[0], split[1], own} {
		if err := mallory.ns.Do(func(ns.NetNS) error {
			return frame.Send("eth0", frame.Ethernet(node.mac, m.mac, frame.IPv4, packet))
		}); err != nil {
			t.Fatal(err)
		}
	}
	if got := box.until(string(own[28:])); len(got) > 0 {
		t.Errorf("the node received %q", got)
	}
}

// TestNodesSendForTheirPods checks that packets on the overlay's link are accepted only from
// addresses that are routed to it, even if the box's rp_filter is loose.
func TestNodesSendForTheirPods(t *testing.T) {
	h := newHost(t)
	h.add("pod", h.conf(nil))
	h.secure()
	other := netnstest.New(t)
	if err := h.ns.Do(func(ns.NetNS) error {
		link := &netlink.Veth{Name: "skt-overlay", Flags: net.FlagUp, PeerName: "eth0", PeerNamespace: netlink.NsFd(int(other.Fd()))}
		if err := netlink.LinkAdd(link); err != nil {
			return err
		}
		own, _ := netlink.ParseAddr("10.77.0.0/32")
		theirs, _ := netlink.ParseIPNet("10.77.9.0/24")
		return errors.Join(
			netlink.AddrAdd(link, own),
			os.WriteFile("/proc/sys/net/ipv4/conf/all/rp_filter", []byte("2"), 0o644),
			netlink.RouteAdd(&netlink.Route{Dst: theirs, LinkIndex: link.Index, Scope: netlink.SCOPE_LINK}),
			netlink.RouteAdd(&netlink.Route{Gw: net.IPv4(10, 77, 0, 9)}), // a default route covers all other addresses
		)
	}); err != nil {
		t.Fatal(err)
	}
	if err := other.Do(func(ns.NetNS) error {
		link, err := netlink.LinkByName("eth0")
		return errors.Join(err, netlink.LinkSetUp(link))
	}); err != nil {
		t.Fatal(err)
	}
	box, to, node := newInbox(t, h.ns, 9000), endpointOf(t, h.ns, "skt-overlay"), endpointOf(t, h.ns, "skt0")
	for _, from := range []string{"10.77.0.2", "192.0.2.7", "10.77.9.5"} {
		f := frame.Ethernet(to.mac, to.mac, frame.IPv4, frame.UDP(port(netip.MustParseAddr(from)), port(node.v4), from))
		if err := other.Do(func(ns.NetNS) error { return frame.Send("eth0", f) }); err != nil {
			t.Fatal(err)
		}
	}
	if got := box.until("10.77.9.5"); len(got) > 0 {
		t.Errorf("the node received packets from %q", got)
	}
}

// secure restores the anti-spoofing filters, like the node does at start and when they are missing.
func (h *host) secure() {
	h.t.Helper()
	cfg := cni.Config{Bridge: "skt0", Table: "skt-hostports", Overlay: "skt-overlay", StateDir: h.stateDir}
	if err := h.ns.Do(func(ns.NetNS) error { return cfg.RestoreAntiSpoofing() }); err != nil {
		h.t.Fatal(err)
	}
}

// hostile returns frames from pod m that must be dropped. The text of a datagram describes the
// attack, and appears in the test's output if the datagram is received.
func hostile(m, v, node endpoint) map[string][]byte {
	type addrs struct{ from, to netip.Addr }
	out := map[string][]byte{}
	for name, a := range map[string]addrs{"IPv4": {v.v4, node.v4}, "IPv6": {v.v6, node.v6}} {
		protocol := uint16(frame.IPv4)
		own, other, outside := m.v4, v.v4, netip.MustParseAddr("192.0.2.7")
		if strings.HasSuffix(name, "6") {
			protocol, own, other, outside = frame.IPv6, m.v6, v.v6, netip.MustParseAddr("2001:db8::7")
		}
		datagram := func(from, to netip.Addr, text string) []byte { return frame.UDP(port(from), port(to), name+", "+text) }
		out[name+" address"] = frame.Ethernet(node.mac, m.mac, protocol, datagram(a.from, a.to, "another's address"))
		out[name+" and MAC"] = frame.Ethernet(node.mac, v.mac, protocol, datagram(a.from, a.to, "another's address and MAC"))
		out[name+" MAC"] = frame.Ethernet(node.mac, v.mac, protocol, datagram(own, a.to, "another's MAC"))
		out[name+" node"] = frame.Ethernet(node.mac, m.mac, protocol, datagram(a.to, other, "the node's address"))
		out[name+" outside"] = frame.Ethernet(node.mac, m.mac, protocol, datagram(outside, other, "an address of elsewhere"))
		out[name+" direct"] = frame.Ethernet(v.mac, m.mac, protocol, datagram(own, other, "past the node"))
		out[name+" direct, address"] = frame.Ethernet(v.mac, m.mac, protocol, datagram(a.to, other, "past the node as the node"))
		out[name+" broadcast"] = frame.Ethernet(frame.Broadcast, m.mac, protocol, datagram(own, other, "to everybody"))
		out[name+" VLAN"] = frame.Ethernet(v.mac, m.mac, frame.VLAN, frame.Tagged(1, protocol, datagram(own, other, "in a VLAN")))
		out[name+" VLAN 0"] = frame.Ethernet(node.mac, m.mac, frame.VLAN, frame.Tagged(0, protocol, datagram(a.from, a.to, "in VLAN 0")))
	}
	for _, reply := range []bool{false, true} {
		for _, claimed := range []netip.Addr{v.v4, node.v4} {
			out["ARP "+claimed.String()+map[bool]string{true: " reply"}[reply]] = frame.Ethernet(frame.Broadcast, m.mac, frame.ARP, frame.Announce(reply, m.mac, claimed))
		}
	}
	for _, from := range []netip.Addr{m.v6, v.v6, netip.MustParseAddr("fe80::7")} {
		out["NA "+from.String()] = frame.Ethernet(frame.AllNodes, m.mac, frame.IPv6, frame.NeighbourAdvertisement(from, v.v6, m.mac))
		out["RA "+from.String()] = frame.Ethernet(frame.AllNodes, m.mac, frame.IPv6, frame.RouterAdvertisement(from, m.mac, netip.MustParsePrefix("2001:db8::/64")))
	}
	return out
}

// flushRules removes all nftables rules, like a firewall that loads its own rules.
func flushRules(t testing.TB, in ns.NetNS) {
	t.Helper()
	if err := in.Do(func(ns.NetNS) error {
		conn, err := nftables.New()
		if err != nil {
			return err
		}
		conn.FlushRuleset()
		return conn.Flush()
	}); err != nil {
		t.Fatal(err)
	}
}

// TestPodsDoNotFillNeighbourTables checks that a pod cannot create entries that wait for an answer.
// All network namespaces share the tables.
func TestPodsDoNotFillNeighbourTables(t *testing.T) {
	h := newHost(t)
	pod := h.add("mallory", h.conf(func(c map[string]any) {
		c["ranges"] = []any{map[string]any{"subnet": "10.77.0.0/24"}, map[string]any{"subnet": "fd77::/64"}}
	}))
	onLink := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		return errors.Join(c.Control(func(fd uintptr) {
			err = errors.Join(unix.BindToDevice(int(fd), "eth0"), unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DONTROUTE, 1))
		}), err)
	}}
	var list []netlink.Neigh
	if err := pod.ns.Do(func(ns.NetNS) error {
		for network, to := range map[string]string{"udp4": "198.18.0.%d", "udp6": "fe80::%d"} {
			conn, err := onLink.ListenPacket(t.Context(), network, "")
			if err != nil {
				return err
			}
			defer conn.Close()
			for i := range 20 {
				// The kernel may refuse it, which is also fine.
				_, _ = conn.WriteTo([]byte("x"), &net.UDPAddr{IP: net.ParseIP(fmt.Sprintf(to, i+1)), Port: 9, Zone: map[string]string{"udp6": "eth0"}[network]})
			}
		}
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		list, err = hostnet.Dump(func() ([]netlink.Neigh, error) { return netlink.NeighList(link.Attrs().Index, netlink.FAMILY_ALL) })
		return err
	}); err != nil {
		t.Fatal(err)
	}
	static := 0
	for _, n := range list {
		if n.State == netlink.NUD_PERMANENT {
			static++
		}
		if n.State&(netlink.NUD_INCOMPLETE|netlink.NUD_PROBE|netlink.NUD_DELAY) != 0 {
			t.Errorf("%s waits for an answer", n.IP)
		}
	}
	if static != 2 {
		t.Errorf("%d permanent neighbours, want the node's two addresses: %v", static, list)
	}
}
