package overlay

import (
	"flag"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/vishvananda/netlink"

	"skiff/internal/host/hostnet"
	"skiff/internal/host/netnstest"
)

var update = flag.Bool("update", false, "rewrite the expected states in testdata")

const testLink = "skiff-overlay"

// testRanges are the pod ranges of the tests' cluster, and testServices its service ranges.
var (
	testRanges   = []netip.Prefix{netip.MustParsePrefix("10.40.0.0/13"), netip.MustParsePrefix("fd00:42::/48")}
	testServices = []netip.Prefix{netip.MustParsePrefix("10.96.0.0/16")}
)

// box is the environment of a script: the kernel's tables, real or fake, and the box's networks.
type box interface {
	Kernel
	// setUp creates a link with addresses, or changes its MTU.
	setUp(Uplink)
	// foreignRoute creates a route that does not belong to the overlay.
	foreignRoute(netip.Prefix)
}

func (f *fake) foreignRoute(p netip.Prefix) { f.foreign[p] = true }

// realBox is a new network namespace.
type realBox struct {
	*kernelTables
	t *testing.T
}

func newRealBox(t *testing.T) realBox {
	t.Helper()
	netnstest.Enter(t)
	tables, err := openKernelTables(testLink)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tables.close)
	return realBox{tables, t}
}

func (b realBox) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b realBox) setUp(l Uplink) {
	link, err := b.h.LinkByName(l.Name)
	if err != nil {
		b.must(b.h.LinkAdd(&netlink.Veth{Name: l.Name, PeerName: l.Name + "-peer"}))
		peer, err := b.h.LinkByName(l.Name + "-peer")
		b.must(err)
		b.must(b.h.LinkSetUp(peer))
		link, err = b.h.LinkByName(l.Name)
		b.must(err)
	}
	b.must(b.h.LinkSetMTU(link, l.MTU))
	b.must(b.h.LinkSetUp(link))
	for _, p := range l.Prefixes {
		b.must(b.h.AddrReplace(link, &netlink.Addr{IPNet: hostnet.IPNet(p)}))
	}
}

func (b realBox) foreignRoute(p netip.Prefix) {
	l, err := b.h.LinkByName("eth0")
	b.must(err)
	b.must(b.h.RouteAdd(&netlink.Route{Dst: hostnet.IPNet(p), LinkIndex: l.Attrs().Index}))
}

// TestScripts runs each script with the fake and with the real kernel. The files in a script come
// in pairs: the commands of a step, and the expected state and problems after the next sync.
func TestScripts(t *testing.T) {
	scripts, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, path := range scripts {
		name := strings.TrimSuffix(filepath.Base(path), ".txtar")
		t.Run(name+"/fake", func(t *testing.T) { runScript(t, path, newFake(Underlay{}), *update) })
		if name == "wireguard" {
			continue // not every kernel supports it; see wireguard_test.go
		}
		t.Run(name+"/kernel", func(t *testing.T) { runScript(t, path, newRealBox(t), false) })
	}
}

func runScript(t *testing.T, path string, b box, update bool) {
	archive, err := txtar.ParseFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s := &script{t: t, box: b, nodes: map[string]Node{}}
	s.restart(None)
	for i := 0; i+1 < len(archive.Files); i += 2 {
		step, want := archive.Files[i], &archive.Files[i+1]
		for line := range strings.Lines(string(step.Data)) {
			s.do(strings.Fields(line))
		}
		got := s.pass()
		if update {
			want.Data = []byte(got)
		} else if got != string(want.Data) {
			t.Errorf("%s:\n%swant:\n%s", step.Name, got, want.Data)
		}
	}
	if update {
		if err := os.WriteFile(path, txtar.Format(archive), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// script is a running script.
type script struct {
	t       *testing.T
	box     box
	overlay *Overlay
	nodes   map[string]Node
	mtu     int
}

// restart simulates a restart after a crash. Only the kernel's state is kept.
func (s *script) restart(mode Mode) {
	s.t.Helper()
	o, err := New(Config{NodeName: "a", Mode: mode, Link: testLink, ClusterCIDRs: testRanges, ServiceCIDRs: testServices, MTU: s.mtu, Logger: slog.New(slog.DiscardHandler)}, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	o.kernel = s.box
	o.publicKey = "KEY-A"
	for _, n := range s.nodes {
		o.updateNode(n)
	}
	s.overlay = o
}

func (s *script) do(words []string) {
	s.t.Helper()
	switch words[0] {
	case "mode": // mode NAME [MTU]
		if len(words) > 2 {
			s.mtu, _ = strconv.Atoi(words[2])
		}
		s.restart(Mode(words[1]))
	case "follow": // follow MODE, without a restart
		if err := s.overlay.SetMode(Mode(words[1])); err != nil {
			s.t.Fatal(err)
		}
	case "restart":
		s.restart(s.overlay.Mode())
	case "event": // something in the kernel changed
		s.overlay.have = nil
	case "node": // node NAME ADDRESSES BLOCKS [KEY [CREATED]]
		n := Node{Name: words[1], Addresses: list(s.t, words[2], netip.ParseAddr), PodCIDRs: list(s.t, words[3], netip.ParsePrefix)}
		if len(words) > 4 {
			n.PublicKey = strings.TrimPrefix(words[4], "-")
		}
		if len(words) > 5 {
			n.Created, _ = strconv.ParseInt(words[5], 10, 64)
		}
		s.nodes[n.Name] = n
		s.overlay.updateNode(n)
	case "gone":
		delete(s.nodes, words[1])
		s.overlay.updateNode(Node{Name: words[1]})
	case "link": // link NAME MTU PREFIXES
		mtu, _ := strconv.Atoi(words[2])
		s.box.setUp(Uplink{Name: words[1], MTU: mtu, Prefixes: list(s.t, words[3], netip.ParsePrefix)})
	case "roams": // roams KEY ADDRPORT: a peer's packets come from there
		f := s.box.(*fake)
		p := f.state[Key{Kind: KindPeer, Peer: words[1]}].(Peer)
		p.Endpoint, p.Alive = netip.MustParseAddrPort(words[2]), true
		f.state[p.Key()] = p
	case "foreign":
		s.box.foreignRoute(netip.MustParsePrefix(words[1]))
	case "dirt":
		if err := s.box.Add(s.dirt(words[1:])); err != nil {
			s.t.Fatalf("%v: %v", words, err)
		}
	case "lose":
		if err := s.box.Remove(s.dirt(words[1:])); err != nil {
			s.t.Fatalf("%v: %v", words, err)
		}
	default:
		s.t.Fatalf("unknown command %v", words)
	}
}

// dirt returns an item that a crash or a user could have left or removed.
func (s *script) dirt(words []string) Item {
	switch words[0] {
	case "link":
		return Link{Name: testLink, Type: "vxlan", Fixed: vxlanFixed(netip.Addr{}), MAC: MAC{2, 2, 2, 2, 2, 2}, MTU: 1300, Up: true}
	case "address":
		return Address{netip.MustParsePrefix(words[1])}
	case "forward":
		return FDBEntry{MAC: macOf(netip.MustParsePrefix(words[1])), To: netip.MustParseAddr(words[2])}
	case "neighbour":
		return Neighbour{Addr: netip.MustParseAddr(words[1]), MAC: MAC{2, 2, 2, 2, 2, 2}}
	case "route": // route DST VIA DEV
		return Route{Dst: netip.MustParsePrefix(words[1]), Via: netip.MustParseAddr(words[2]), Dev: words[3]}
	}
	s.t.Fatalf("unknown item %v", words)
	return nil
}

// pass calls sync once, and returns the resulting state and problems.
func (s *script) pass() string {
	err := s.overlay.sync(s.t.Context())
	var b strings.Builder
	state, _, readErr := s.box.Read()
	if readErr != nil {
		s.t.Fatal(readErr)
	}
	for _, line := range state.Lines() {
		fmt.Fprintln(&b, line)
	}
	for _, p := range s.overlay.problems {
		if err != nil && p == oneLine(err) {
			p = "error"
		}
		fmt.Fprintln(&b, "problem:", p)
	}
	if err != nil {
		s.overlay.have = nil // like the loop
	}
	return b.String()
}

func list[T any](t *testing.T, text string, parse func(string) (T, error)) (all []T) {
	t.Helper()
	for part := range strings.SplitSeq(text, ",") {
		if part == "-" {
			continue
		}
		v, err := parse(part)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, v)
	}
	return all
}

// TestForeignStays checks that routes, neighbours and links of other programs are not changed.
func TestForeignStays(t *testing.T) {
	b := newRealBox(t)
	b.setUp(Uplink{Name: "eth0", MTU: 1500, Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/24")}})
	b.foreignRoute(netip.MustParsePrefix("10.42.1.0/24")) // conflicts with a node's block
	b.foreignRoute(netip.MustParsePrefix("203.0.113.0/24"))
	eth0, err := b.h.LinkByName("eth0")
	b.must(err)
	b.must(b.h.NeighSet(Neighbour{Addr: netip.MustParseAddr("192.0.2.77"), MAC: MAC{2, 0, 0, 0, 0, 7}}.entry(eth0)))
	service := &netlink.Route{Dst: hostnet.IPNet(netip.MustParsePrefix("10.43.0.0/16")), LinkIndex: eth0.Attrs().Index, Protocol: hostnet.ServiceRoutes}
	b.must(b.h.RouteAdd(service))
	before := b.foreignState()

	s := &script{t: t, box: b, nodes: map[string]Node{}}
	for _, mode := range []Mode{VXLAN, HostGW, VXLAN, None} {
		s.restart(mode)
		s.do(strings.Fields("node a 192.0.2.1 10.42.0.0/24"))
		s.do(strings.Fields("node b 192.0.2.2 10.42.1.0/24"))
		s.do(strings.Fields("node c 192.0.2.3 10.42.2.0/24"))
		s.pass()
	}
	b.must(Remove(testLink))
	if after := b.foreignState(); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

func (b realBox) foreignState() string {
	var text strings.Builder
	routes, err := b.h.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{}, 0)
	b.must(err)
	for _, r := range routes {
		fmt.Fprintln(&text, r.Dst, r.LinkIndex, r.Protocol, r.Gw)
	}
	eth0, err := b.h.LinkByName("eth0")
	b.must(err)
	neighbours, err := b.h.NeighList(eth0.Attrs().Index, netlink.FAMILY_V4)
	b.must(err)
	for _, n := range neighbours {
		if n.State == netlink.NUD_PERMANENT {
			fmt.Fprintln(&text, n.IP, n.HardwareAddr)
		}
	}
	links, err := b.h.LinkList()
	b.must(err)
	for _, l := range links {
		fmt.Fprintln(&text, l.Attrs().Name, l.Type(), l.Attrs().MTU)
	}
	return text.String()
}

// TestForeignLink checks that a link with the overlay's name but another type is not changed.
func TestForeignLink(t *testing.T) {
	b := newRealBox(t)
	b.setUp(Uplink{Name: "eth0", MTU: 1500, Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/24")}})
	b.must(b.h.LinkAdd(&netlink.Bridge{Name: testLink}))
	s := &script{t: t, box: b, nodes: map[string]Node{}}
	s.restart(VXLAN)
	s.do(strings.Fields("node a 192.0.2.1 10.42.0.0/24"))
	s.do(strings.Fields("node b 192.0.2.2 10.42.1.0/24"))
	if err := s.overlay.sync(s.t.Context()); err == nil || !strings.Contains(err.Error(), "that skiff did not create") {
		t.Errorf("a bridge of the overlay's name: %v", err)
	}
	b.must(Remove(testLink))
	if l, err := b.h.LinkByName(testLink); err != nil || l.Type() != "bridge" {
		t.Errorf("the bridge is gone: %v, %v", l, err)
	}
}
