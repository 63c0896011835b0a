package classifier

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/networkpolicy"
)

// TestAgainstModel changes a random cluster step by step, and compares each compiled ruleset with a direct
// evaluation of the policies. That covers the caches, too.
func TestAgainstModel(t *testing.T) {
	outcomes := map[bool]int{}
	for seed := range uint64(30) {
		w, c := newWorld(seed), New()
		for step := range 60 {
			c.Set(w.change())
			local := w.localPods()
			rules, tooComplex := c.Compile(local)
			if len(tooComplex) > 0 {
				t.Fatalf("seed %d, step %d: too complex", seed, step)
			}
			for range 200 * min(1, len(local)) {
				pod, conn := pick(w, local), w.connection()
				d, own := pick(w, networkpolicy.Directions[:]), pod.IPs[map[bool]int{true: 0, false: 1}[conn.peer.Is4()]]
				got, want := evaluate(rules[d][own], conn.peer, conn.port) != networkpolicy.Deny, w.allows(pod, d, conn)
				if outcomes[want]++; got != want {
					t.Fatalf("seed %d, step %d: %s of %s/%s with %s, port %#x: allowed is %t", seed, step, d, pod.Namespace, pod.Name, conn.peer, conn.port, got)
				}
			}
		}
	}
	if outcomes[true] < 10000 || outcomes[false] < 10000 {
		t.Errorf("the model is one-sided: %v", outcomes)
	}
}

// evaluate returns the action for a packet, or Pass if there is none.
func evaluate(c *Chain, peer netip.Addr, port Port) networkpolicy.Action {
	if c == nil {
		return networkpolicy.Pass
	}
	if c.Verdict != nil {
		return c.Verdict.Action
	}
	for _, tier := range c.Tiers {
		if action := evaluate(tier, peer, port); action != networkpolicy.Pass {
			return action
		}
	}
	for _, b := range c.Peers {
		if contains([]Range[netip.Addr]{b.Range}, peer) {
			return evaluate(b.Next, peer, port)
		}
	}
	for _, b := range c.Ports {
		if contains([]Range[Port]{b.Range}, port) {
			return evaluate(b.Next, peer, port)
		}
	}
	return evaluate(c.Otherwise, peer, port)
}

func addr(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 42, byte(n >> 8), byte(n)}) }

func webPod(namespace string, n int) *networkpolicy.Pod {
	return &networkpolicy.Pod{Namespace: namespace, Name: fmt.Sprint("web", n), Labels: map[string]string{"app": "web"}, IPs: []netip.Addr{addr(n)}}
}

func ingressPolicy(namespace, name string, rules ...networkpolicy.Rule) networkpolicy.Object {
	return networkpolicy.Object{Policy: &networkpolicy.Policy{
		Kind: "NetworkPolicy", Namespace: namespace, Name: name, Tier: networkpolicy.NetworkPolicyTier, Isolates: [2]bool{true},
		Subject: networkpolicy.PodSelector{Namespace: namespace}, Rules: [2][]networkpolicy.Rule{rules},
	}}
}

func allow(from netip.Prefix, port uint16) networkpolicy.Rule {
	return networkpolicy.Rule{Action: networkpolicy.Allow, Peers: []networkpolicy.Peer{{CIDR: from}}, Ports: []networkpolicy.Port{{Protocol: 6, First: port, Last: port}}}
}

// lookups returns the largest number of chains that a packet passes.
func lookups(c *Chain) (most int) {
	sum := 0
	c.Children(func(child *Chain) { sum, most = sum+lookups(child), max(most, lookups(child)) })
	if c.Tiers != nil {
		return 1 + sum
	}
	return 1 + most
}

// TestThousandPolicies checks that they only add the lookup of the peer's group.
func TestThousandPolicies(t *testing.T) {
	c, pods := New(), []*networkpolicy.Pod{webPod("shop", 1), webPod("shop", 2)}
	var first int
	for n := range 1000 {
		c.Set(fmt.Sprint(n), ingressPolicy("shop", fmt.Sprint(n), allow(netip.PrefixFrom(addr(1000+2*n), 32), uint16(1000+n))))
		if n == 0 {
			rules, _ := c.Compile(pods)
			first = lookups(rules[networkpolicy.Ingress][addr(1)])
		}
	}
	rules, tooComplex := c.Compile(pods)
	one, other := rules[networkpolicy.Ingress][addr(1)], rules[networkpolicy.Ingress][addr(2)]
	if len(tooComplex) > 0 || lookups(one) != first+1 || one.Name != other.Name {
		t.Errorf("too complex: %d; %d lookups, and %d with one policy; the pods have the chains %s and %s", len(tooComplex), lookups(one), first, one.Name, other.Name)
	}
}

// TestManyPeers checks each address in and between grouped peers, and that one more peer replaces few branches.
func TestManyPeers(t *testing.T) {
	c, pods := New(), []*networkpolicy.Pod{webPod("shop", 1)}
	addresses := func(n int) []netip.Addr {
		return []netip.Addr{addr(n), netip.AddrFrom16([16]byte{0: 0xfd, 14: byte(n >> 8), 15: byte(n)})}
	}
	compile := func(name string, from, to int) *Chain {
		var rules []networkpolicy.Rule
		for n := from; n < to; n += 4 {
			for _, a := range addresses(n) {
				rules = append(rules, allow(netip.PrefixFrom(a, a.BitLen()), 80))
			}
		}
		c.Set(name, ingressPolicy("shop", name, rules...))
		compiled, _ := c.Compile(pods)
		return compiled[networkpolicy.Ingress][addr(1)]
	}
	before := compile("many", 1000, 9000)
	for n := 990; n < 9010; n++ {
		for _, a := range addresses(n) {
			if got, want := evaluate(before, a, PortOf(6, 80)) == networkpolicy.Allow, n >= 1000 && n < 9000 && n%4 == 0; got != want {
				t.Fatalf("%s: allowed is %t", a, got)
			}
		}
	}
	known := map[string]bool{}
	if all, added := newPeers(before, known), newPeers(compile("one", 1002, 1003), known); added == 0 || added > all/8 {
		t.Errorf("one more peer has replaced %d of %d branches", added, all)
	}
}

// newPeers counts the branches for peers in the chains that are not known, and adds these to known.
func newPeers(c *Chain, known map[string]bool) (n int) {
	if known[c.Name] {
		return 0
	}
	known[c.Name], n = true, len(c.Peers)
	c.Children(func(child *Chain) { n += newPeers(child, known) })
	return n
}

// BenchmarkCompile changes one of 1,000 policies of a pod.
func BenchmarkCompile(b *testing.B) {
	c, pods := New(), []*networkpolicy.Pod{webPod("shop", 1)}
	set := func(n int) {
		c.Set(fmt.Sprint(n), ingressPolicy("shop", fmt.Sprint(n), allow(netip.PrefixFrom(addr(1000+2*n), 32), uint16(1000+n))))
	}
	for n := range 1000 {
		set(n)
	}
	b.ReportAllocs()
	for b.Loop() {
		set(0)
		c.Compile(pods)
	}
}

// TestTooComplex checks that a namespace whose rules multiply fails closed, on its own, and recovers.
func TestTooComplex(t *testing.T) {
	c, pods := New(), []*networkpolicy.Pod{webPod("greedy", 1), webPod("modest", 2)}
	wide := netip.MustParsePrefix("10.0.0.0/8")
	var rules []networkpolicy.Rule
	for n := range 2000 {
		rules = append(rules, allow(wide, uint16(2*n+80)), allow(netip.PrefixFrom(addr(2*n+1000), 32), uint16(2*n+10000)))
	}
	c.Set("a", ingressPolicy("greedy", "a", rules...))
	c.Set("b", ingressPolicy("greedy", "b", allow(wide, 80)))
	c.Set("c", ingressPolicy("modest", "c", allow(wide, 80)))
	check := func(complex int, greedy networkpolicy.Action) {
		t.Helper()
		compiled, tooComplex := c.Compile(pods)
		action := func(n int) networkpolicy.Action {
			return evaluate(compiled[networkpolicy.Ingress][addr(n)], addr(9), PortOf(6, 80))
		}
		if len(tooComplex) != complex || action(1) != greedy || action(2) != networkpolicy.Allow {
			t.Errorf("%d are too complex, the actions are %s and %s", len(tooComplex), action(1), action(2))
		}
	}
	check(1, networkpolicy.Deny)
	check(1, networkpolicy.Deny)
	c.Set("a", networkpolicy.Object{})
	check(0, networkpolicy.Allow)
}

func TestLongNames(t *testing.T) {
	long := string(slices.Repeat([]byte{'a'}, 252))
	names := map[string]bool{}
	for _, end := range []string{"1", "2"} {
		names[verdictChain(ingressPolicy(long[:63], long+end).Policy, networkpolicy.Ingress, networkpolicy.Allow).Name] = true
	}
	if all := slices.Collect(maps.Keys(names)); len(all) != 2 || len(all[0]) > maxName {
		t.Errorf("the names are %q", all)
	}
}

// world is a random cluster.
type world struct {
	*rand.Rand
	objects map[string]networkpolicy.Object
}

func newWorld(seed uint64) *world {
	return &world{rand.New(rand.NewPCG(seed, 0)), map[string]networkpolicy.Object{}}
}

func pick[T any](w *world, from []T) T { return from[w.IntN(len(from))] }

func some[T any](w *world, most int, one func() T) (list []T) {
	for range w.IntN(most + 1) {
		list = append(list, one())
	}
	return list
}

var (
	namespaces = []string{"a", "b", "c"}
	protocols  = []uint8{6, 17, 132}
	numbers    = []uint16{0, 79, 80, 81, 82, 65535}
	prefixes   = []string{"0.0.0.0/0", "10.42.0.0/29", "10.42.0.4/30", "10.42.0.5/32", "0.0.0.0/1", "255.255.255.255/32", "::/0", "fd42::/126", "fd42::2/127", "8000::/1"}
	outsiders  = []string{"0.0.0.0", "255.255.255.255", "192.0.2.1", "::", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"}
)

func addresses(n int) []netip.Addr {
	return []netip.Addr{addr(n), netip.MustParseAddr(fmt.Sprint("fd42::", n))}
}

// change changes or removes one object, and returns it.
func (w *world) change() (key string, o networkpolicy.Object) {
	switch n, namespace := w.IntN(8), pick(w, namespaces); w.IntN(8) {
	case 0:
		key, o.Namespace = namespace, &networkpolicy.Namespace{Name: namespace, Labels: w.labels()}
	case 1:
		key, o.Node = "node", &networkpolicy.Node{Labels: w.labels(), IPs: addresses(9)}
	case 2, 3, 4:
		key = fmt.Sprint("pod", n)
		o.Pod = &networkpolicy.Pod{Namespace: namespace, Name: key, Labels: w.labels(), IPs: addresses(n), SourceOnly: n == 7, Ports: some(w, 2, func() networkpolicy.Port {
			number := pick(w, numbers[1:])
			return networkpolicy.Port{Name: pick(w, []string{"http", "dns"}), Protocol: pick(w, protocols), First: number, Last: number}
		})}
	default:
		key = fmt.Sprint("policy", n)
		o.Policy = w.policy(namespace, key)
	}
	if w.IntN(6) == 0 {
		o = networkpolicy.Object{}
	}
	w.objects[key] = o
	return key, o
}

func (w *world) labels() map[string]string {
	return pick(w, []map[string]string{nil, {"x": "1"}, {"x": "2"}, {"x": "1", "y": ""}})
}

func (w *world) selector() metav1.LabelSelector {
	expression := func(op metav1.LabelSelectorOperator, values ...string) metav1.LabelSelector {
		return metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: "x", Operator: op, Values: values}}}
	}
	return pick(w, []metav1.LabelSelector{{}, {}, {MatchLabels: w.labels()}, expression("In", "1"), expression("NotIn", "1"), expression("Exists"), expression("DoesNotExist")})
}

func (w *world) policy(namespace, name string) *networkpolicy.Policy {
	p := &networkpolicy.Policy{Name: name, Tier: pick(w, []networkpolicy.Tier{networkpolicy.AdminTier, networkpolicy.BaselineTier}), Priority: w.Int32N(3)}
	p.Subject = networkpolicy.PodSelector{Namespaces: w.selector(), Pods: w.selector()}
	actions := []networkpolicy.Action{networkpolicy.Allow, networkpolicy.Deny, networkpolicy.Pass}
	if w.IntN(3) > 0 {
		p.Namespace, p.Tier, p.Priority, actions = namespace, networkpolicy.NetworkPolicyTier, 0, actions[:1]
		p.Subject, p.Isolates = networkpolicy.PodSelector{Namespace: namespace, Pods: w.selector()}, [2]bool{w.IntN(3) > 0, w.IntN(3) > 0}
	}
	for d := range p.Rules {
		p.Rules[d] = some(w, 3, func() networkpolicy.Rule {
			return networkpolicy.Rule{Action: pick(w, actions), Peers: some(w, 2, w.peer), Ports: some(w, 2, w.port)}
		})
	}
	return p
}

func (w *world) peer() networkpolicy.Peer {
	prefix := func() netip.Prefix { return netip.MustParsePrefix(pick(w, prefixes)) }
	nodes := w.selector()
	return pick(w, []networkpolicy.Peer{
		{CIDR: prefix(), Except: some(w, 3, prefix)}, {Nodes: &nodes},
		{Pods: &networkpolicy.PodSelector{Namespace: pick(w, namespaces), Pods: w.selector()}},
		{Pods: &networkpolicy.PodSelector{Namespaces: w.selector(), Pods: w.selector()}},
	})
}

func (w *world) port() networkpolicy.Port {
	a, b := pick(w, numbers), pick(w, numbers)
	return pick(w, []networkpolicy.Port{{Protocol: pick(w, protocols), First: min(a, b), Last: max(a, b)}, {Name: "http", Protocol: pick(w, []uint8{0, 6})}})
}

type connection struct {
	peer netip.Addr
	port Port
}

func (w *world) connection() connection {
	peer := pick(w, addresses(w.IntN(10)))
	if w.IntN(5) == 0 {
		peer = netip.MustParseAddr(pick(w, outsiders))
	}
	return connection{peer, PortOf(pick(w, append(protocols, 1)), pick(w, numbers))}
}

func (w *world) localPods() (pods []*networkpolicy.Pod) {
	for n := range 4 {
		if pod := w.objects[fmt.Sprint("pod", n)].Pod; pod != nil {
			pods = append(pods, pod)
		}
	}
	return pods
}
