package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// TestBoxMoves changes the name, the addresses and the network cards of boxes, one after the other.
func TestBoxMoves(t *testing.T) {
	t.Parallel()
	lan, second := host.NewNetworkOf(t, host.DualStack), host.NewSecondNetwork(t, host.DualStack)
	router := host.New(t, host.Config{Network: lan, NodeName: "router"})
	s := newSite(t, host.Config{Network: lan, Gateway: router.Addr}, host.Config{Network: lan, Gateway: router.Addr})
	for _, h := range s.nodes() {
		namedByHost(t, h)
	}
	s.server.Start(host.DualStack.Flags()...)
	s.agent.StartAgent(s.server)
	s.deploy(t)
	defer s.untouched(t)()

	t.Log("both boxes get other names, and one gets other addresses while it is stopped")
	s.agent.Stop()
	s.server.Stop()
	s.server.Hostname, s.agent.Hostname = "attic", "shed"
	s.agent.Renumber()
	s.server.Start(host.DualStack.Flags()...)
	s.agent.ResumeAgent()
	s.hasAddresses(t, s.agent, s.agent.Addrs()...)
	s.connected(t)
	if nodes := s.server.Kubectl("get", "nodes", "-o", "name"); nodes != "node/one\nnode/two\n" {
		t.Errorf("the nodes are %q", nodes)
	}

	t.Log("a second card with a better default route serves ports, but does not change the node's addresses")
	via, card := makeRouter(router, second), s.agent.AddCard(second)
	s.agent.Configure("ip route replace default via "+router.Addr.String()+" metric 200", "ip route del default metric 0",
		"ip route add default metric 100 via "+via[0].String(), "ip route add default metric 100 via "+via[1].String())
	s.onHost(t, router, "both "+at(card[0], 30080), "both "+at(card[1], 30080), "probe ask http "+at(card[1], 18080))
	s.hasAddresses(t, s.agent, s.agent.Addrs()...)

	t.Log("the node moves to the second card when the first one fails")
	s.agent.Configure("ip link set eth0 down")
	s.hasAddresses(t, s.agent, card...)
	s.connected(t)
}

// namedByHost makes a node take its name from the host name.
func namedByHost(t *testing.T, h *host.Host) {
	t.Helper()
	config, err := os.ReadFile(h.ConfigFile)
	if err != nil {
		t.Fatal(err)
	}
	write(t, h.ConfigFile, regexp.MustCompile(`node-name: .*\n`).ReplaceAllString(string(config), ""))
	h.Hostname = strings.ToUpper(h.NodeName)
}

// makeRouter makes a host the router to a second network, and returns its addresses there.
func makeRouter(h *host.Host, second *host.Network) []netip.Addr {
	h.Configure("echo 1 >/proc/sys/net/ipv4/ip_forward", "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding")
	return h.AddCard(second)
}

// TestVPN runs a cluster on interfaces like Tailscale's: point-to-point links with an MTU of 1280 and single
// addresses, whose routes are in a table of their own. They appear after Skiff has started.
func TestVPN(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	s := newSite(t, host.Config{Network: lan}, host.Config{Network: lan})
	s.server.Start(append(host.DualStack.Flags(), "--node-interface", "vpn0", "--tls-san", s.server.Addr.String())...)
	s.agent.StartAgent(s.server, "--node-interface", "vpn0")
	s.hasAddresses(t, s.agent, netip.MustParseAddr("127.0.0.1"))

	for _, h := range s.nodes() {
		h.Configure("ip rule add priority 5270 lookup 52", "ip -6 rule add priority 5270 lookup 52")
	}
	connect := func() (disconnect func()) {
		disconnect = host.Tunnel(t, "vpn0", s.server, s.agent)
		for i, h := range s.nodes() {
			h.Configure("ip link set vpn0 mtu 1280 up",
				fmt.Sprintf("ip address add 100.64.0.%d/32 dev vpn0; ip address add fd7a::%[1]d/128 dev vpn0", 1+i),
				fmt.Sprintf("ip route add 100.64.0.%d dev vpn0 table 52; ip route add fd7a::%[1]d dev vpn0 table 52", 2-i))
		}
		for i, h := range s.nodes() {
			s.hasAddresses(t, h, netip.MustParseAddr(fmt.Sprint("100.64.0.", 1+i)), netip.MustParseAddr(fmt.Sprint("fd7a::", 1+i)))
		}
		return disconnect
	}
	disconnect := connect()
	s.deploy(t)
	defer s.untouched(t)()
	s.connected(t)

	t.Log("the VPN restarts")
	disconnect()
	connect()
	s.connected(t)

	t.Log("the VPN takes all traffic of a box")
	s.agent.Configure("ip route add default dev vpn0 table 52", "ip -6 route add default dev vpn0 table 52")
	s.connected(t)
}

// TestNarrowLinks puts a node behind a router that drops large packets without an ICMP message: first on
// PPPoE, then on mobile links. The other node keeps an MTU of 1500.
func TestNarrowLinks(t *testing.T) {
	t.Parallel()
	lan, narrow := host.NewNetworkOf(t, host.DualStack), host.NewSecondNetwork(t, host.DualStack)
	router, outside := host.New(t, host.Config{Network: lan}), host.New(t, host.Config{Network: lan, NodeName: "outside"})
	via := makeRouter(router, narrow)
	router.Configure("ip rule add iif lo ipproto icmp blackhole", "ip -6 rule add iif lo ipproto ipv6-icmp blackhole")
	for _, a := range router.Addrs() {
		outside.Configure("ip route add default via " + a.String())
	}
	s := newSite(t, host.Config{Network: lan, Gateway: router.Addr}, host.Config{Network: narrow, Gateway: via[0]})
	s.serveOn(t, outside)
	setMTU := func(mtu int) {
		router.Configure(fmt.Sprint("ip link set eth1 mtu ", mtu))
		s.agent.Configure(fmt.Sprint("ip link set eth0 mtu ", mtu))
	}
	check := func(podMTU int) {
		t.Helper()
		s.connected(t)
		in, out := []string{}, []string{fmt.Sprintf("answers '^%d$' cat /sys/class/net/eth0/mtu", podMTU)}
		for family, a := range s.agent.Addrs() {
			in = append(in, "probe transfer "+at(a, 30080)+" 1000000", "probe transfer "+at(a, 18080)+" 1000000")
			out = append(out, "probe transfer "+at(outside.Addrs()[family], 8080)+" 1000000")
		}
		s.onHost(t, outside, in...)
		s.inPod(t, s.pods(t)[1], out...)
	}
	setMTU(1492)
	s.server.Start(host.DualStack.Flags()...)
	s.agent.StartAgent(s.server)
	s.deploy(t)
	check(1442)

	t.Log("the link shrinks below the MTU of a running pod")
	setMTU(1400)
	check(1442)

	t.Log("the link leaves less than IPv6 needs")
	setMTU(1280)
	s.onHost(t, s.agent, "ip link | grep 'skiffo.* mtu 1280'")
	s.replacePods(t)
	check(1280)
}
