package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"skiff/internal/host/netnstest"
	"skiff/internal/protocol/podlan"
	"skiff/runtime/cni/antispoof"
	"skiff/runtime/cni/lan"
	"skiff/test/e2e/frame"
)

// home is a LAN with two nodes. Its router is also its switch, and has 198.51.100.1 in another network.
type home struct {
	t      *testing.T
	router ns.NetNS
	nodes  [2]*host
	pods   int
}

func newHome(t *testing.T) *home {
	t.Parallel()
	h := &home{t: t, nodes: [2]*host{newHost(t), newHost(t)}, router: netnstest.New(t)}
	h.ip(h.router, "link add name br type bridge", "address add 192.0.2.1/24 dev br", "address add 198.51.100.1/32 dev lo", "link set dev br up")
	for i, n := range h.nodes {
		h.ip(h.router, fmt.Sprintf("link add name port%d master br up type veth peer name up0 netns %s", i, n.ns.Path()))
		h.ip(n.ns, fmt.Sprintf("address add 192.0.2.%d/24 dev up0", 2+i), "link set dev up0 up", "route add default via 192.0.2.1")
	}
	return h
}

func (h *home) ip(in ns.NetNS, commands ...string) string {
	h.t.Helper()
	cmd := exec.Command("nsenter", "--net="+in.Path(), "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.t.Fatalf("ip %s: %v: %s", commands, err, out)
	}
	return string(out)
}

// dhcp runs dnsmasq on the router until stop is called.
func (h *home) dhcp(addresses string) (stop func()) {
	cmd := exec.CommandContext(h.t.Context(), "nsenter", "--net="+h.router.Path(), "/usr/sbin/dnsmasq", "--no-daemon", "--conf-file=", "--port=0", "--no-ping",
		"--dhcp-authoritative", "--dhcp-sequential-ip", "--dhcp-range="+addresses+",10m", "--dhcp-leasefile="+filepath.Join(h.t.TempDir(), "leases"))
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	h.t.Cleanup(stop)
	return stop
}

type lanPod struct {
	pod
	node *host
	spec podlan.Spec
}

func dualStack(c map[string]any) {
	c["ranges"] = []any{map[string]any{"subnet": "10.77.0.0/24"}, map[string]any{"subnet": "fd77::/64"}}
}

func (h *home) add(node int, name, request string) *lanPod {
	h.t.Helper()
	r, err := podlan.Parse(request)
	if err != nil {
		h.t.Fatal(err)
	}
	h.pods++
	n := h.nodes[node]
	p := n.add(fmt.Sprint("pod-", h.pods), n.conf(dualStack))
	return &lanPod{p, n, podlan.Spec{
		Request: r, Namespace: "home", Name: name, SandboxID: p.id, NetNS: p.ns.Path(), PodLink: "eth0", Bridge: "skt0", Renew: true,
		Ranges:     []netip.Prefix{netip.MustParsePrefix("10.77.0.0/16"), netip.MustParsePrefix("fd77::/56")},
		ServiceIPs: []netip.Addr{netip.MustParseAddr("192.0.2.240")},
	}}
}

func (p *lanPod) try() (r podlan.Result) {
	if err := p.node.ns.Do(func(ns.NetNS) error { r = lan.Connect(p.node.t.Context(), p.spec); return nil }); err != nil {
		p.node.t.Error(err)
	}
	return r
}

// connect checks that "REASON: MESSAGE" starts with a text.
func (p *lanPod) connect(want string) podlan.Result {
	p.node.t.Helper()
	r := p.try()
	if got := r.Reason + ": " + r.Message; !strings.HasPrefix(got, want) {
		p.node.t.Fatalf("got %q, want %q", got, want)
	}
	return r
}

func TestLANFixed(t *testing.T) {
	h := newHome(t)
	p, other := h.add(0, "a", "192.0.2.50"), h.add(0, "b", "192.0.2.51/24@up0")
	p.connect("Assigned: 192.0.2.50/24 on up0")
	p.connect("Assigned: 192.0.2.50/24 on up0")
	other.connect("Assigned")
	plain := p.node.add("plain", p.node.conf(dualStack))
	serve(t, p.ns, 80, "pod")
	serve(t, h.router, 80, "router")
	serve(t, p.node.ns, 80, "node")
	serve(t, plain.ns, 80, "plain")
	for _, c := range []struct {
		from     ns.NetNS
		to, want string
	}{
		{h.router, "192.0.2.50", "pod"}, {h.nodes[1].ns, "192.0.2.50", "pod"}, {p.node.ns, "192.0.2.50", "pod"}, {plain.ns, "192.0.2.50", "pod"}, {other.ns, "192.0.2.50", "pod"},
		{plain.ns, p.ip, "pod"}, {plain.ns, "[fd77::2]", "pod"}, {p.ns, plain.ip, "plain"}, {p.ns, "[fd77::4]", "plain"}, {p.ns, "192.0.2.1", "router"}, {p.ns, "192.0.2.2", "node"},
	} {
		if got := ask(c.from, "tcp", c.to+":80"); got != c.want {
			t.Errorf("%s answers %q, want %q", c.to, got, c.want)
		}
	}
	for question, want := range map[string]string{
		"224.0.0.251": "lan0", "239.255.255.250": "lan0", "255.255.255.255": "lan0", "198.51.100.1 from 192.0.2.50": "via 192.0.2.1 dev lan0",
		"198.51.100.1": "eth0", "192.0.2.240": "eth0", "192.0.2.1 from " + p.ip: "eth0",
	} {
		if got := h.ip(p.ns, "route get "+question); !strings.Contains(got, want) {
			t.Errorf("route to %s: %s, want %s", question, got, want)
		}
	}

	// The link goes with its parent.
	h.ip(p.ns, "link delete lan0")
	p.connect("Assigned")
	if got := ask(h.router, "tcp", "192.0.2.50:80"); got != "pod" {
		t.Errorf("after a repair: %s", got)
	}
	h.ip(h.router, "link set dev port0 down")
	p.connect("Failed: the node's interface up0 is down or has no cable")
	h.ip(h.router, "link set dev port0 up")

	// The node no longer takes the address for its pod's.
	p.node.must("DEL", p.id, "", p.node.conf(dualStack))
	h.ip(p.ns, "link delete lan0")
	h.ip(h.router, "address add 192.0.2.50/24 dev br")
	if got := ask(p.node.ns, "tcp", "192.0.2.50:80"); got != "router" {
		t.Errorf("after the pod's end: %s", got)
	}
}

// TestLANDiscovery checks that a pod that names no link hears the announcements of devices.
func TestLANDiscovery(t *testing.T) {
	h := newHome(t)
	p := h.add(0, "a", "192.0.2.50")
	p.connect("Assigned")
	var pod, device *net.UDPConn
	err := errors.Join(p.ns.Do(func(ns.NetNS) (err error) {
		pod, err = net.ListenMulticastUDP("udp4", nil, &net.UDPAddr{IP: net.ParseIP("224.0.0.251"), Port: 5353})
		return err
	}), h.router.Do(func(ns.NetNS) (err error) {
		device, err = net.ListenUDP("udp4", &net.UDPAddr{IP: net.ParseIP("192.0.2.1")})
		return err
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer pod.Close()
	defer device.Close()
	hears := func(to string) bool {
		if _, err := device.WriteTo([]byte(to), &net.UDPAddr{IP: net.ParseIP(to), Port: 5353}); err != nil {
			t.Fatal(err)
		}
		_ = pod.SetDeadline(time.Now().Add(20 * time.Millisecond))
		for got := make([]byte, 64); ; {
			if n, err := pod.Read(got); err != nil || string(got[:n]) == to {
				return err == nil
			}
		}
	}
	// Devices repeat themselves. A macvlan may still drop a group's packets for a moment after a socket has joined it.
	for _, to := range []string{"224.0.0.251", "255.255.255.255", "192.0.2.255"} {
		for tries := 1; !hears(to); tries++ {
			if tries == 500 {
				t.Fatalf("the pod hears nothing that is sent to %s", to)
			}
		}
	}
}

// TestLANRouterAdvertisement checks that a pod gets an address of IPv6, but keeps its default route through the node.
func TestLANRouterAdvertisement(t *testing.T) {
	h := newHome(t)
	p := h.add(0, "a", "192.0.2.50")
	mac := macIn(t, p.connect("Assigned"))
	h.ip(h.router, "address add 2001:db8::1/64 dev br nodad")
	from := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	advertisement := frame.RouterAdvertisement(antispoof.LinkLocal(from), from, netip.MustParsePrefix("2001:db8::/64"))
	if err := h.router.Do(func(ns.NetNS) error {
		return frame.Send("br", frame.Ethernet(mac, from, unix.ETH_P_IPV6, advertisement))
	}); err != nil {
		t.Fatal(err)
	}
	serve(t, p.ns, 80, "pod")
	address := strings.Replace(antispoof.LinkLocal(mac).String(), "fe80::", "2001:db8::", 1)
	if got := ask(h.router, "tcp", "["+address+"]:80"); got != "pod" {
		t.Errorf("%s answers %q", address, got)
	}
	if got := h.ip(p.ns, "route show ::/0 table all"); strings.Contains(got, "via fe80") || !strings.Contains(got, "via fd77::1") {
		t.Errorf("default routes:\n%s", got)
	}
}

func macIn(t *testing.T, r podlan.Result) net.HardwareAddr {
	_, text, _ := strings.Cut(r.Message, "MAC ")
	mac, err := net.ParseMAC(text)
	if err != nil {
		t.Fatal(err)
	}
	return mac
}

func TestLANRefusals(t *testing.T) {
	h := newHome(t)
	h.add(0, "first", "192.0.2.50").connect("Assigned")
	h.add(1, "twin", "192.0.2.50").connect("AddressInUse: another pod has 192.0.2.50")
	for request, want := range map[string]string{
		"192.0.2.50":         "AddressInUse: another pod has 192.0.2.50",
		"192.0.2.1":          "AddressInUse: 192.0.2.1 is in use by the device with the MAC",
		"192.0.2.2":          "AddressInUse: 192.0.2.2 is in use by the node",
		"192.0.2.3":          "AddressInUse: 192.0.2.3 is in use by the device",
		"192.0.2.240":        "AddressInUse: 192.0.2.240 is in use by a Service",
		"192.0.2.255":        "Failed: 192.0.2.255/24 is not the address of a host",
		"203.0.113.5":        "Failed: 203.0.113.5 is in no network of the node",
		"203.0.113.5@up0":    "Failed: 203.0.113.5 is in no network of the node's interface up0: add the mask",
		"10.77.9.5/24@up0":   "Failed: the network of 10.77.9.5/24 overlaps",
		"dhcp@eth7":          "Failed: the node has no interface eth7",
		"dhcp@lo":            "Failed: the node's interface lo is not Ethernet",
		"203.0.113.5/24@up0": "Assigned",
	} {
		h.add(0, "second", request).connect(want)
	}
}

func TestLANTwinsAtOnce(t *testing.T) {
	h := newHome(t)
	var wg sync.WaitGroup
	var results [2]podlan.Result
	for i, p := range []*lanPod{h.add(0, "a", "192.0.2.50"), h.add(1, "b", "192.0.2.50")} {
		wg.Go(func() { results[i] = p.try() })
	}
	wg.Wait()
	if results[0].Address.IsValid() == results[1].Address.IsValid() {
		t.Errorf("exactly one must get the address: %v", results)
	}
}

func TestLANLease(t *testing.T) {
	h := newHome(t)
	stop := h.dhcp("192.0.2.100,192.0.2.109")
	h.ip(h.nodes[1].ns, "address add 192.0.2.100/24 dev up0")
	p := h.add(0, "a", "dhcp")
	p.connect("AddressInUse: the DHCP server 192.0.2.1 has assigned an address that cannot be used: 192.0.2.100 is in use")
	first := p.connect("Assigned: 192.0.2.10")
	if again := p.connect("Assigned: " + first.Message); again.RenewAfter <= 0 || again.RenewAfter > 5*time.Minute {
		t.Errorf("a lease of 10 minutes is renewed after %s", again.RenewAfter)
	}
	if got := h.ip(p.ns, "address show dev lan0", "route get 198.51.100.1 from "+first.Address.Addr().String()); !strings.Contains(got, "dynamic") || !strings.Contains(got, "via 192.0.2.1") {
		t.Errorf("the address does not expire, or has no router:\n%s", got)
	}

	next := h.add(1, "a", "dhcp")
	next.connect("AddressInUse: another pod has the MAC")
	h.ip(p.ns, "link delete lan0")
	next.connect("Assigned: " + first.Message)

	stop()
	if r := next.connect("NoDHCPLease: " + first.Address.String() + ", until its lease ends: no DHCP server on up0 answers"); r.Address != first.Address {
		t.Errorf("the pod has %s", r.Address)
	}
	h.dhcp("192.0.2.120,192.0.2.120")
	next.connect("Assigned: 192.0.2.120/24")
	serve(t, next.ns, 80, "pod")
	for _, from := range []ns.NetNS{h.router, next.node.ns} {
		if got := ask(from, "tcp", "192.0.2.120:80"); got != "pod" {
			t.Errorf("the new address answers %q", got)
		}
	}
}

// TestLANFilter sends frames in both directions. A last one that must pass shows that the others have had their time.
func TestLANFilter(t *testing.T) {
	h := newHome(t)
	p := h.add(0, "a", "192.0.2.50")
	mac := macIn(t, p.connect("Assigned"))
	all, other := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, net.HardwareAddr{2, 0, 0, 0, 0, 1}
	own6, router, router6 := antispoof.LinkLocal(mac), netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("fe80::1")
	udp := func(from, to string) []byte {
		return frame.UDP(netip.MustParseAddrPort(from), netip.MustParseAddrPort(to), "x")
	}
	marked := func(from net.HardwareAddr, kind uint16, payload []byte, mark string) []byte {
		return append(frame.Ethernet(all, from, kind, payload), "mark:"+mark...)
	}
	sent := [][]byte{
		marked(other, unix.ETH_P_IP, udp("192.0.2.50:9", "192.0.2.1:9"), "MAC"),
		marked(mac, unix.ETH_P_IP, udp("192.0.2.51:9", "192.0.2.1:9"), "address"),
		marked(mac, unix.ETH_P_IP, udp(p.ip+":9", "192.0.2.1:9"), "cluster"),
		marked(mac, unix.ETH_P_IP, udp("192.0.2.50:9", "192.0.2.3:8472"), "overlay"),
		marked(mac, unix.ETH_P_IP, udp("192.0.2.50:67", "192.0.2.3:68"), "DHCP"),
		marked(mac, unix.ETH_P_8021Q, frame.Tagged(5, unix.ETH_P_IP, udp("192.0.2.50:9", "192.0.2.1:9")), "VLAN"),
		marked(mac, unix.ETH_P_ARP, frame.Announce(true, mac, router), "ARP"),
		marked(mac, unix.ETH_P_IPV6, udp("[fe80::1]:9", "[ff02::1]:9"), "IPv6"),
		marked(mac, unix.ETH_P_IPV6, frame.NeighbourAdvertisement(own6, router6, mac), "neighbour"),
		marked(mac, unix.ETH_P_IPV6, frame.RouterAdvertisement(own6, mac, netip.MustParsePrefix("fd00::/64")), "router"),
		marked(mac, unix.ETH_P_IPV6, udp("["+own6.String()+"]:5353", "[ff02::fb]:5353"), "own"),
		marked(mac, unix.ETH_P_IP, udp("192.0.2.50:5353", "224.0.0.251:5353"), "last"),
	}
	if got := h.marksThatArrive(p.ns, "lan0", sent); got != "own last" {
		t.Errorf("the LAN gets: %s", got)
	}

	var conn net.PacketConn
	if err := p.ns.Do(func(ns.NetNS) (err error) { conn, err = net.ListenPacket("udp", ":9"); return err }); err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, route := range [][2]string{{"10.77.5.5:9", "192.0.2.50:9"}, {"192.0.2.1:9", p.ip + ":9"}, {"192.0.2.1:7", "192.0.2.50:9"}} {
		if err := h.router.Do(func(ns.NetNS) error {
			return frame.Send("br", frame.Ethernet(mac, other, unix.ETH_P_IP, udp(route[0], route[1])))
		}); err != nil {
			t.Fatal(err)
		}
	}
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	if _, from, err := conn.ReadFrom(make([]byte, 8)); err != nil || from.String() != "192.0.2.1:7" {
		t.Errorf("the pod gets a packet from %v: %v", from, err)
	}
}

// marksThatArrive sends frames, and returns the marks of those that the router gets, up to "last".
func (h *home) marksThatArrive(from ns.NetNS, link string, frames [][]byte) string {
	var conn *packet.Conn
	err := h.router.Do(func(ns.NetNS) error {
		port, err := net.InterfaceByName("port0")
		if err == nil {
			conn, err = packet.Listen(port, packet.Raw, unix.ETH_P_ALL, nil)
		}
		return err
	})
	if err != nil {
		h.t.Fatal(err)
	}
	defer conn.Close()
	_ = from.Do(func(ns.NetNS) error {
		for _, f := range frames {
			_ = frame.Send(link, f) // fails if it is dropped
		}
		return nil
	})
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	var marks []string
	for buffer := make([]byte, 1500); !slices.Contains(marks, "last"); {
		n, _, err := conn.ReadFrom(buffer)
		if err != nil {
			h.t.Fatalf("after %s: %v", marks, err)
		}
		if _, mark, ok := strings.Cut(string(buffer[:n]), "mark:"); ok {
			marks = append(marks, mark)
		}
	}
	return strings.Join(marks, " ")
}
