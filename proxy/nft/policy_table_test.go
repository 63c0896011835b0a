package nft

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"skiff/internal/host/netnstest"
	"skiff/internal/protocol/networkpolicy"
	"skiff/proxy/netpol/classifier"
)

// policyBox is a network namespace in which the pod's addresses and those of its peers are local. So packets between them pass
// the input hook, where the egress rules apply.
type policyBox struct {
	*testing.T
	table *PolicyTable
	pod   *networkpolicy.Pod
}

func newPolicyBox(t *testing.T) *policyBox {
	netnstest.Enter(t)
	b := &policyBox{t, NewPolicyTable(), &networkpolicy.Pod{Namespace: "shop", IPs: []netip.Addr{netip.MustParseAddr("10.42.0.1"), netip.MustParseAddr("fd42::1")}}}
	t.Cleanup(b.table.Close)
	lo, err := netlink.LinkByName("lo")
	b.must(err)
	b.must(netlink.LinkSetUp(lo))
	for _, cidr := range []string{"10.42.0.1/8", "fd42::1/128", "fd42::2/128", "fd42::3/128"} {
		a, err := netlink.ParseAddr(cidr)
		b.must(err)
		b.must(netlink.AddrAdd(lo, a))
	}
	return b
}

func (b *policyBox) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// allow applies a policy with these egress rules.
func (b *policyBox) allow(rules ...networkpolicy.Rule) {
	b.Helper()
	c := classifier.New()
	c.Set("p", networkpolicy.Object{Policy: &networkpolicy.Policy{
		Kind: "NetworkPolicy", Namespace: "shop", Name: "p", Tier: networkpolicy.NetworkPolicyTier, Isolates: [2]bool{true, true}, Rules: [2][]networkpolicy.Rule{rules, rules},
	}})
	compiled, _ := c.Compile([]*networkpolicy.Pod{b.pod})
	b.must(b.table.Apply(compiled))
}

func udpRule(cidr string, ports ...[2]uint16) networkpolicy.Rule {
	r := networkpolicy.Rule{Action: networkpolicy.Allow, Peers: []networkpolicy.Peer{{CIDR: netip.MustParsePrefix(cidr)}}}
	for _, p := range ports {
		r.Ports = append(r.Ports, networkpolicy.Port{Protocol: 17, First: p[0], Last: p[1]})
	}
	return r
}

// expect sends a datagram to each destination, and checks which counter it increases.
func (b *policyBox) expect(action networkpolicy.Action, destinations ...string) {
	b.Helper()
	count := func() uint64 {
		counters, err := b.table.Counters()
		b.must(err)
		return counters[classifier.Verdict{Kind: "NetworkPolicy", Namespace: "shop", Name: "p", Direction: networkpolicy.Egress, Action: action}]
	}
	for _, text := range destinations {
		to, from, before := netip.MustParseAddrPort(text), b.pod.IPs[0], count()
		if to.Addr().Is6() {
			from = b.pod.IPs[1]
		}
		conn, err := net.DialUDP("udp", &net.UDPAddr{IP: from.AsSlice()}, net.UDPAddrFromAddrPort(to))
		b.must(err)
		_, err = conn.Write([]byte("?"))
		b.must(err)
		if conn.Close(); count() != before+1 {
			b.Errorf("a packet to %s does not get the action %s", text, action)
		}
	}
}

func (b *policyBox) count() (chains, sets int) {
	conn := &nftables.Conn{}
	allChains, err := conn.ListChains()
	b.must(err)
	allSets, err := conn.GetSets(policyTable())
	b.must(err)
	return len(allChains), len(allSets)
}

func TestPolicyTable(t *testing.T) {
	b := newPolicyBox(t)
	few := []networkpolicy.Rule{udpRule("10.1.0.0/16", [2]uint16{53, 54}), udpRule("fd42::2/128")}
	b.allow(few...)
	chains, sets := b.count()
	b.expect(networkpolicy.Allow, "10.1.0.0:53", "10.1.255.255:54", "[fd42::2]:1")
	b.expect(networkpolicy.Deny, "10.0.255.255:53", "10.2.0.0:53", "10.1.0.1:55", "[fd42::3]:53")

	// Maps with adjacent intervals, with the lowest and the highest value, and too large for one message.
	many := []networkpolicy.Rule{udpRule("10.128.0.0/9", [2]uint16{0, 9}, [2]uint16{20, 20}, [2]uint16{22, 22}, [2]uint16{60000, 65535}), udpRule("0.0.0.0/8"), udpRule("255.0.0.0/8")}
	for n := range 1000 {
		many = append(many, udpRule(fmt.Sprintf("10.3.%d.%d/32", n/256, n%256), [2]uint16{uint16(100 + n%7), uint16(100 + n%7)}), udpRule(fmt.Sprintf("fd42::%x/128", 2*n+3)))
	}
	b.allow(many...)
	b.expect(networkpolicy.Allow, "10.3.0.0:100", "10.3.0.1:101", "10.3.3.231:105", "10.200.0.1:1", "10.200.0.1:22", "10.200.0.1:65535", "[fd42::3]:1")
	b.expect(networkpolicy.Deny, "10.3.0.1:100", "10.3.3.232:106", "10.200.0.1:21", "10.1.0.0:53", "[fd42::2]:1")
	if tool, err := exec.LookPath("nft"); err == nil {
		out, err := exec.Command(tool, "list", "ruleset").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "10.128.0.0/9 : goto ports-") {
			t.Errorf("nft list ruleset: %v\n%.2000s", err, out)
		}
	}

	b.allow(few...)
	b.expect(networkpolicy.Allow, "10.1.0.0:53")
	if c, s := b.count(); c != chains || s != sets {
		t.Errorf("there are %d chains and %d sets, and were %d and %d with the same rules", c, s, chains, sets)
	}
}

func TestPolicyTableRemoved(t *testing.T) {
	b := newPolicyBox(t)
	for _, remove := range []func(*nftables.Conn){(*nftables.Conn).FlushRuleset, func(c *nftables.Conn) { c.FlushTable(policyTable()) }} {
		if b.allow(); !b.table.Intact() {
			t.Error("the table is not intact after Apply")
		}
		conn := &nftables.Conn{}
		remove(conn)
		if b.must(conn.Flush()); b.table.Intact() {
			t.Error("the table is intact after a flush")
		}
		b.allow()
		b.expect(networkpolicy.Deny, "10.1.0.0:53")
	}
	b.must(DeletePolicies())
	if b.must(DeletePolicies()); b.table.Intact() {
		t.Error("the table is intact after DeletePolicies")
	}
}
