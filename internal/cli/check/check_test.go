package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	nft "github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/files/datadir"
	"skiff/proxy/overlay"
	"skiff/test/freeport"
)

func TestRun(t *testing.T) {
	check := func(name string, r Result) Check {
		return Check{name, func(context.Context) Result { return r }}
	}
	for name, tc := range map[string]struct {
		checks []Check
		fit    bool
		table  string
	}{
		"well": {
			[]Check{check("kernel", ok("6.1")), check("disk", ok("9 MiB"))}, true, `
CHECK    RESULT   FOUND   WHAT TO DO
kernel   ok       6.1
disk     ok       9 MiB
`},
		"a warning keeps nothing from running": {
			[]Check{check("clock", warn("1970", "set it"))}, true, `
CHECK   RESULT   FOUND   WHAT TO DO
clock   warn     1970    set it
`},
		"a failure does, and the rest is looked at all the same": {
			[]Check{check("root", fail("user 7", "sudo")), check("kernel", ok("6.1"))}, false, `
CHECK    RESULT   FOUND    WHAT TO DO
root     FAIL     user 7   sudo
kernel   ok       6.1
`},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			if fit := Run(t.Context(), &out, tc.checks); fit != tc.fit {
				t.Errorf("fit = %v, want %v", fit, tc.fit)
			}
			if got := "\n" + trimLines(out.String()); got != tc.table {
				t.Errorf("table:%s\nwant:%s", got, tc.table)
			}
		})
	}
}

func trimLines(s string) string {
	lines := strings.Split(s, "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	return strings.Join(lines, "\n")
}

func newBox(t *testing.T) Box {
	return Box{
		DataDir: t.TempDir(), Role: datadir.Server, Ports: []Port{{netip.AddrPortFrom(netip.IPv4Unspecified(), freeport.Reserve(t)), "choose another"}},
		Node: true, DNS: true, Overlay: overlay.VXLAN,
		Ranges:  map[string][]netip.Prefix{"cluster-cidr": {netip.MustParsePrefix("192.0.2.0/24")}},
		Address: func() (netip.Addr, error) { return netip.MustParseAddr("127.0.0.1"), nil },
	}
}

func TestEachCheckSaysWhatToDo(t *testing.T) {
	for _, c := range All(newBox(t)) {
		r := c.Look(t.Context())
		if r.Found == "" {
			t.Errorf("%s: Found is empty", c.Name)
		}
		if (r.Verdict == OK) != (r.Do == "") {
			t.Errorf("%s: verdict %s, but what to do is %q", c.Name, r.Verdict, r.Do)
		}
	}
}

func TestPorts(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	b := newBox(t)
	b.DNS = false
	taken := l.Addr().(*net.TCPAddr).AddrPort()
	b.Ports = []Port{{taken, "choose another --https-port"}}
	comm, err := os.ReadFile("/proc/self/comm")
	if err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf("%d is in use by %s (process %d)", taken.Port(), strings.TrimSpace(string(comm)), os.Getpid())
	if r := b.ports(t.Context()); r.Verdict != Fail || r.Found != want || r.Do != "stop that process, or choose another --https-port" {
		t.Errorf("a port in use: %+v, want %q", r, want)
	}
	b.Ports[0].At = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), taken.Port())
	if r := b.ports(t.Context()); r.Verdict != OK {
		t.Errorf("the same port of another address: %+v", r)
	}

	// A port that is used by the running skiff of the data directory is fine.
	dir, err := datadir.Open(b.DataDir, datadir.Server)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	b.Ports[0].At = taken
	if r := b.ports(t.Context()); r.Verdict != OK || !strings.Contains(r.Found, " is used by this data directory's skiff, process ") {
		t.Errorf("the port of the running server: %+v", r)
	}
}

// TestStranger checks that the data directory is in nobody else's hands.
func TestStranger(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root, to give a directory to another user")
	}
	dir := t.TempDir()
	if err := os.Chown(dir, 65534, 0); err != nil {
		t.Fatal(err)
	}
	if r := (Box{DataDir: filepath.Join(dir, "skiff")}).dataDir(t.Context()); r.Verdict != Warn || r.Found != "user 65534 can change "+dir {
		t.Errorf("a user's directory: %+v", r)
	}
}

// TestDataDir checks that the directory need not exist, and that the check does not create it.
func TestDataDir(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "a", "b")
	if r := (Box{DataDir: dir}).dataDir(t.Context()); r.Verdict == Fail || !strings.HasSuffix(r.Found, "free in "+parent) {
		t.Errorf("a directory that is not there: %+v", r)
	}
	if _, err := os.Stat(filepath.Join(parent, "a")); !os.IsNotExist(err) {
		t.Errorf("looking made a directory: %v", err)
	}
	if r := (Box{DataDir: "/proc/none"}).dataDir(t.Context()); r.Verdict != Fail {
		t.Errorf("a directory of a file system without room: %+v", r)
	}
	if err := os.WriteFile(filepath.Join(parent, "version"), []byte(`{"format":99,"skiff":"v9"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := (Box{DataDir: parent}).dataDir(t.Context()); r.Verdict != Fail || !strings.HasSuffix(r.Found, "was last used by a newer skiff, v9") {
		t.Errorf("a directory of a newer version: %+v", r)
	}
	if err := os.WriteFile(filepath.Join(parent, "version"), []byte(`{"format":1,"role":"server"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := (Box{DataDir: parent, Role: datadir.Agent}).dataDir(t.Context()); r.Verdict != Fail || !strings.HasSuffix(r.Found, "belongs to a skiff server") || !strings.Contains(r.Do, "`skiff rejoin agent ") {
		t.Errorf("a server's directory, for an agent: %+v", r)
	}
}

func TestFileSystem(t *testing.T) {
	for dir, want := range map[string]Verdict{"/proc": OK, "/dev/shm": Warn} {
		if r := (Box{DataDir: dir}).fileSystem(t.Context()); r.Verdict != want {
			t.Errorf("%s: %+v, want %s", dir, r, want)
		}
	}
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount")
	}
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOEXEC, ""); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := unix.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	}()
	if r := (Box{DataDir: dir, Node: true}).fileSystem(t.Context()); r.Verdict != Fail || r.Found != dir+" is mounted noexec" {
		t.Errorf("a node where nothing can run: %+v", r)
	}
}

// TestOtherPods checks for a bridge, and for pods, of a skiff with another data directory.
func TestOtherPods(t *testing.T) {
	inNetwork(t, func() {
		b := newBox(t)
		b.Node = true
		b.Ranges["cluster-cidr"] = []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}
		bridge := &netlink.Bridge{Name: "skiff-0123abcd"}
		address, err := netlink.ParseAddr("10.42.0.1/24")
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(netlink.LinkAdd(bridge), netlink.AddrAdd(bridge, address)); err != nil {
			t.Fatal(err)
		}
		if r := b.others(t.Context()); r.Verdict == Fail {
			t.Errorf("a bridge without pods: %+v", r)
		}
		if err := netlink.LinkAdd(&netlink.Veth{Name: "skv0", MasterIndex: bridge.Index, PeerName: "peer"}); err != nil {
			t.Fatal(err)
		}
		if r := b.others(t.Context()); r.Verdict != Fail || !strings.Contains(r.Do, "skiff killall --data-dir") {
			t.Errorf("a pod: %+v", r)
		}
		b.Ranges["cluster-cidr"] = []netip.Prefix{netip.MustParsePrefix("10.52.0.0/16")}
		if r := b.others(t.Context()); r.Verdict == Fail {
			t.Errorf("a pod with an address elsewhere: %+v", r)
		}
	})
}

func TestClock(t *testing.T) {
	if r := (Box{Built: time.Now().Add(time.Hour)}).clock(t.Context()); r.Verdict != Warn || !strings.Contains(r.Found, "before this skiff was built") {
		t.Errorf("a clock that is behind: %+v", r)
	}
	if r := (Box{Built: time.Now().Add(-time.Hour)}).clock(t.Context()); r.Verdict != OK {
		t.Errorf("a good clock: %+v", r)
	}
}

func TestAddress(t *testing.T) {
	b := Box{Address: func() (netip.Addr, error) { return netip.Addr{}, errors.New("none") }}
	if r := b.address(t.Context()); r.Verdict != Warn {
		t.Errorf("no address: %+v", r)
	}
	inNetwork(t, func() {
		elsewhere := netip.MustParseAddr("203.0.113.1")
		b.Address = func() (netip.Addr, error) { return netip.MustParseAddr("192.0.2.1"), nil }
		if r := b.address(t.Context()); r.Verdict != OK || r.Found != "192.0.2.1" {
			t.Errorf("the box's address: %+v", r)
		}
		b.Own = map[string][]netip.Addr{"file.yaml: node-ip": {elsewhere}}
		if r := b.address(t.Context()); r.Verdict != Fail || r.Found != "this box has no address 203.0.113.1" || r.Do != "correct or omit file.yaml: node-ip" {
			t.Errorf("an address of another box: %+v", r)
		}
		b.Own, b.Address = nil, func() (netip.Addr, error) { return elsewhere, nil }
		if r := b.address(t.Context()); r.Verdict != Warn || !strings.Contains(r.Do, "advertise-address") {
			t.Errorf("an advertised address of another box: %+v", r)
		}
	})
}

// inNetwork runs f in a network with a link that has the address 192.0.2.1/24, and an nftables
// chain that drops forwarded packets.
func inNetwork(t *testing.T, f func()) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	err := inScratchNamespace(func() error {
		link := &netlink.Bridge{Name: "lan0"}
		address, err := netlink.ParseAddr("192.0.2.1/24")
		if err != nil {
			return err
		}
		if err := errors.Join(netlink.LinkAdd(link), netlink.AddrAdd(link, address), netlink.LinkSetUp(link)); err != nil {
			return err
		}
		conn, err := nft.New()
		if err != nil {
			return err
		}
		drop := nft.ChainPolicyDrop
		conn.AddChain(&nft.Chain{
			Table: conn.AddTable(&nft.Table{Family: nft.TableFamilyIPv4, Name: "filter"}), Name: "FORWARD",
			Type: nft.ChainTypeFilter, Hooknum: nft.ChainHookForward, Priority: nft.ChainPriorityFilter, Policy: &drop,
		})
		if err := conn.Flush(); err != nil {
			return err
		}
		f()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRanges(t *testing.T) {
	inNetwork(t, func() {
		b := newBox(t)
		if r := b.ranges(t.Context()); r.Verdict != Fail || r.Found != "192.0.2.0/24 overlaps 192.0.2.0/24 of lan0" || !strings.Contains(r.Do, "--cluster-cidr") {
			t.Errorf("an overlap: %+v", r)
		}
		b.Ranges["cluster-cidr"] = []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}
		if r := b.ranges(t.Context()); r.Verdict != OK {
			t.Errorf("no overlap: %+v", r)
		}
	})
}

func TestFirewall(t *testing.T) {
	inNetwork(t, func() {
		if r := firewalls(t.Context()); r != ok("filter FORWARD: drops by default, skiff accepts the pods' packets") {
			t.Errorf("with a firewall: %+v", r)
		}
		conn, err := nft.New()
		if err != nil {
			t.Fatal(err)
		}
		conn.DelTable(&nft.Table{Family: nft.TableFamilyIPv4, Name: "filter"})
		if err := conn.Flush(); err != nil {
			t.Fatal(err)
		}
		if r := firewalls(t.Context()); r != ok("nothing drops the pods' packets by default") {
			t.Errorf("without a firewall: %+v", r)
		}
	})
}

func TestProcField(t *testing.T) {
	path := filepath.Join(t.TempDir(), "status")
	if err := os.WriteFile(path, []byte("Name:\tx\nCapEff:\t00000000a80425fb\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := procField(path, "CapEff:"); got != "00000000a80425fb" || err != nil {
		t.Errorf("CapEff: %q, %v", got, err)
	}
	if _, err := procField(path, "MemTotal:"); err == nil || !strings.Contains(err.Error(), "has no MemTotal:") {
		t.Errorf("a field that is not there: %v", err)
	}
}

// TestScratchNamespace checks that inScratchNamespace uses a separate namespace.
func TestScratchNamespace(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	own, err := os.Readlink("/proc/thread-self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	var scratch string
	err = inScratchNamespace(func() (err error) {
		scratch, err = os.Readlink("/proc/thread-self/ns/net")
		return err
	})
	if err != nil || scratch == own {
		t.Errorf("ran in %s (%v), and the test itself is in %s", scratch, err, own)
	}
}

func TestEnableMemory(t *testing.T) {
	root := t.TempDir()
	if got := enableMemory(root); got != "boot with cgroup_enable=memory cgroup_memory=1" {
		t.Errorf("a PC: %s", got)
	}
	// Newer versions keep the old file with a note that it has moved.
	for file, text := range map[string]string{"boot/cmdline.txt": "DO NOT EDIT THIS FILE\n", "boot/firmware/cmdline.txt": "console=tty1 root=PARTUUID=1 rootwait\n"} {
		path := filepath.Join(root, file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if got := enableMemory(root); !strings.HasPrefix(got, "append to the line in /boot/firmware/cmdline.txt, and reboot: ") {
		t.Errorf("a Raspberry Pi: %s", got)
	}
}
