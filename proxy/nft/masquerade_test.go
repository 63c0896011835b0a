package nft

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"testing"
	"time"

	"skiff/internal/protocol/ingressconfig"
	"skiff/proxy/service"
)

// TestPortTellsTheClient checks that no client can choose the range of the port that it is masqueraded to.
func TestPortTellsTheClient(t *testing.T) {
	inNamespace(t)
	outside := neighbour(t, "outside", "198.51.100.2/24", "198.51.100.1/24")
	pod := neighbour(t, "pod", "10.42.9.2/24", "10.42.9.1/24")
	var proxy net.Listener
	var err error
	neighbour(t, "other", "203.0.113.2/24", "203.0.113.1/24")(func() { proxy, err = net.Listen("tcp4", ":80") })
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	newTable(t, service.Rules{frontend("0.0.0.0:30080", service.TCP): {Endpoints: backend("203.0.113.2:80").Endpoints, Masquerade: service.MasqueradeAlways}})
	otherProgram(t, "masquerade")
	const direct, nodePort = "203.0.113.2:80", "198.51.100.1:30080"
	itself := func(f func()) { f() }
	for _, tc := range []struct {
		name string
		in   func(func())
		port int
		to   string
		want ingressconfig.PortRange
	}{
		{"pod", pod, 40000, direct, ingressconfig.PodPorts},
		{"pod through a service", pod, 25000, nodePort, ingressconfig.PodPorts},
		{"pod with a privileged port", pod, 900, direct, ingressconfig.PortRange{First: 1, Last: 1023}},
		{"outside", outside, 40000, nodePort, ingressconfig.ForwardedPorts},
		{"outside with the port of a pod", outside, 2000, nodePort, ingressconfig.ForwardedPorts},
		{"the node through a service", itself, 40000, nodePort, ingressconfig.OwnPorts},
		{"the node's proxy through a service", itself, 25000, nodePort, ingressconfig.ForwardedPorts},
	} {
		var client net.Conn
		tc.in(func() {
			client, err = (&net.Dialer{Timeout: time.Minute, LocalAddr: &net.TCPAddr{Port: tc.port}}).Dial("tcp4", tc.to)
		})
		if err != nil {
			t.Fatalf("%s: %v", tc.name, err)
		}
		defer client.Close()
		conn, err := proxy.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if got := netip.MustParseAddrPort(conn.RemoteAddr().String()); got.Addr().String() != "203.0.113.1" || !tc.want.Contains(got.Port()) {
			t.Errorf("%s: the source is %s, want the node with a port in %v", tc.name, got, tc.want)
		}
	}
}

// otherProgram changes the source of all connections, in a table that is newer than Skiff's.
func otherProgram(t *testing.T, statement string) {
	t.Helper()
	rules := "add table ip other; add chain ip other out { type nat hook postrouting priority 100; }; add rule ip other out " + statement
	if out, err := exec.Command("nft", rules).CombinedOutput(); err != nil {
		t.Fatalf("nft: %v: %s", err, out)
	}
}

func TestNoMasquerade(t *testing.T) {
	inNamespace(t)
	pod := neighbour(t, "pod", "10.42.9.2/24", "10.42.9.1/24")
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	table, err := New(Config{
		PodCIDRs: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}, ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")},
		NoMasquerade: []netip.Prefix{netip.MustParsePrefix("198.18.2.7/23"), netip.MustParsePrefix("::/0")},
	}, false)
	if err == nil {
		defer table.Close()
		err = table.Reset(nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	otherProgram(t, "ip daddr != 198.18.2.2 snat to 198.18.3.9")
	for network, want := range map[string]string{"198.18.1": "198.18.1.1", "198.18.2": "10.42.9.2", "198.18.3": "198.18.3.9"} {
		var server net.PacketConn
		neighbour(t, "n"+network, network+".2/24", network+".1/24")(func() { server, err = net.ListenPacket("udp4", ":80") })
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		var client net.Conn
		if pod(func() { client, err = net.Dial("udp4", network+".2:80") }); err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		client.Write([]byte("x"))
		server.SetDeadline(time.Now().Add(time.Minute))
		if _, from, err := server.ReadFrom(make([]byte, 1)); err != nil || from.(*net.UDPAddr).IP.String() != want {
			t.Errorf("%s sees %v, want %s: %v", network, from, want, err)
		}
	}
}
