package host_test

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/test/e2e/host"
)

// TestNetwork checks that two hosts on a network can reach each other, but nothing outside.
func TestNetwork(t *testing.T) {
	n := host.NewNetwork(t)
	a, b := host.New(t, host.Config{Network: n}), host.New(t, host.Config{Network: n})
	reaches(t, a, b, true)
	if r := a.Run("busybox", "ping", "-c1", "-W1", "198.51.100.1"); r.Code == 0 || !strings.Contains(r.Stderr, "unreachable") {
		t.Errorf("ping to the outside: code %d, %s%s", r.Code, r.Stdout, r.Stderr)
	}
	if left := a.Left(); len(left) > 0 {
		t.Errorf("an unused host has %q", left)
	}
}

// TestCable disconnects a host and reconnects it.
func TestCable(t *testing.T) {
	n := host.NewNetwork(t)
	a, b := host.New(t, host.Config{Network: n}), host.New(t, host.Config{Network: n})
	before := a.State()
	a.Unplug()
	reaches(t, b, a, false)
	if changed := before.Minus(a.State()); len(changed) > 0 {
		t.Errorf("without the cable the host has lost %q", changed)
	}
	a.Plug()
	reaches(t, b, a, true)
}

// TestRenumber changes the address of a host.
func TestRenumber(t *testing.T) {
	n := host.NewNetwork(t)
	gateway := host.New(t, host.Config{Network: n})
	a := host.New(t, host.Config{Network: n, Gateway: gateway.Addr})
	old := a.Addr
	a.Renumber()
	reaches(t, a, gateway, true)
	if r := gateway.Run("busybox", "ping", "-c1", "-W1", old.String()); r.Code == 0 || a.Addr == old {
		t.Errorf("the host's address was %s, which still answers, and is %s", old, a.Addr)
	}
	if out := a.Run("busybox", "ip", "route", "show", "default").Stdout; !strings.HasPrefix(out, "default via "+gateway.Addr.String()) {
		t.Errorf("the default route is now %q", out)
	}
	if left := a.Left(); len(left) > 0 {
		t.Errorf("an unused host has %q", left)
	}
}

// TestPowerCutOnNetwork cuts the power of a host, which others can reach again with the same MAC
// address.
func TestPowerCutOnNetwork(t *testing.T) {
	n := host.NewNetwork(t)
	a, b := host.New(t, host.Config{Network: n}), host.New(t, host.Config{Network: n})
	reaches(t, b, a, true)
	a.PowerCut()
	reaches(t, b, a, true)
	if left := a.Left(); len(left) > 0 {
		t.Errorf("an unused host has %q", left)
	}
}

// TestBehind checks that hosts can reach another network with the address of their router.
func TestBehind(t *testing.T) {
	outer := host.NewNetwork(t)
	server := host.New(t, host.Config{Network: outer})
	inner := host.NewNetworkBehind(t, outer)
	client := host.New(t, host.Config{Network: inner})
	reaches(t, server, client, false)
	var listener net.Listener
	err := server.Inside(func() (err error) {
		listener, err = net.Listen("tcp", netip.AddrPortFrom(server.Addr, 0).String())
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := client.Dial(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	seen := netip.MustParseAddrPort(accepted.RemoteAddr().String()).Addr()
	if own := netip.MustParseAddrPort(conn.LocalAddr().String()).Addr(); own != client.Addr || seen == own {
		t.Errorf("the client at %s dials from %s, and the server sees %s", client.Addr, own, seen)
	}
}

// TestNeighbours checks that State includes permanent entries, like those of an overlay.
func TestNeighbours(t *testing.T) {
	h := host.New(t, host.Config{Network: host.NewNetwork(t)})
	before := h.State()
	err := h.Inside(func() error {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		return netlink.NeighSet(&netlink.Neigh{
			LinkIndex: link.Attrs().Index, State: unix.NUD_PERMANENT,
			IP: net.IPv4(192, 0, 2, 77), HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1},
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := h.State().Minus(before), (host.State{"neighbour 192.0.2.77 02:00:00:00:00:01"}); !slices.Equal(got, want) {
		t.Errorf("the namespace has now also %q, want %q", got, want)
	}
}

// reaches checks whether one host can reach another.
func reaches(t *testing.T, from, to *host.Host, want bool) {
	t.Helper()
	ping := func() host.Result { return from.Run("busybox", "ping", "-c1", "-W1", to.Addr.String()) }
	r := ping()
	for i := 0; want && r.Code != 0 && i < 4; i++ { // a bridge can take a second to use a new port
		r = ping()
	}
	if (r.Code == 0) != want {
		t.Errorf("ping from %s to %s: code %d, %s%s", from.Addr, to.Addr, r.Code, r.Stdout, r.Stderr)
	}
}

// listenPacket returns a socket on the host.
func listenPacket(h *host.Host) (conn net.PacketConn, err error) {
	err = h.Inside(func() error {
		conn, err = net.ListenPacket("udp4", h.Addr.String()+":0")
		return err
	})
	return conn, err
}

// TestLose checks that packets are lost in one direction until the loss is reset.
func TestLose(t *testing.T) {
	lan := host.NewNetwork(t)
	a, b := host.New(t, host.Config{Network: lan, NodeName: "a"}), host.New(t, host.Config{Network: lan, NodeName: "b"})
	arrived := func(patience time.Duration) (n int) {
		conn, err := listenPacket(b)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		from, err := a.Dial(t.Context(), "udp", conn.LocalAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer from.Close()
		for range 100 {
			if _, err := from.Write([]byte("x")); err != nil {
				t.Fatal(err)
			}
		}
		if err := conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
			t.Fatal(err)
		}
		for buf := make([]byte, 1); n < 100; n++ {
			if _, _, err := conn.ReadFrom(buf); err != nil {
				break
			}
		}
		return n
	}
	for _, tt := range []struct{ percent, least, most int }{{0, 100, 100}, {50, 20, 80}, {100, 0, 0}, {0, 100, 100}} {
		b.Lose(tt.percent)
		patience := time.Second
		if tt.least == 100 {
			patience = time.Minute // the hosts may still have to resolve each other's address
		}
		if n := arrived(patience); n < tt.least || n > tt.most {
			t.Errorf("with a loss of %d %%, %d of 100 arrived", tt.percent, n)
		}
	}
}
