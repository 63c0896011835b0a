package overlay

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"

	"skiff/internal/host/hostnet"
)

// VNI and Port identify the vxlan network.
const (
	VNI  = hostnet.VXLANID
	Port = hostnet.VXLANPort
)

// vxlanFixed describes the properties of the vxlan link that cannot be changed in place, in the
// format of fixedOf. The link has neither a source address nor an uplink. Routes determine both, so
// the link does not have to be recreated when the node's address changes. Between IPv6 addresses, it
// needs a source, because the kernel would send IPv4 packets otherwise.
func vxlanFixed(source netip.Addr) string {
	text := fmt.Sprintf("id %d port %d", VNI, Port)
	if source.IsValid() {
		text += " local " + source.String()
	}
	return text
}

// planner computes the wanted state of the kernel's tables.
type planner struct {
	link     string
	mode     Mode
	self     Node
	others   []Node
	underlay Underlay
	mtu      int
	// publicKey is this node's public WireGuard key.
	publicKey string
	// clusterCIDRs and serviceCIDRs are the cluster's ranges.
	clusterCIDRs, serviceCIDRs []netip.Prefix
}

// plan returns the wanted state, and one-line descriptions of problems that make it incomplete.
func (p planner) plan() (State, []string) {
	if p.mode == None {
		return State{}, nil
	}
	others, refused := p.filterNodes(slices.DeleteFunc(slices.Clone(p.others), func(n Node) bool { return n.Name == p.self.Name }))
	p.others = slices.DeleteFunc(others, func(n Node) bool { return !n.isComplete() })
	want, problems := State{}, []string(nil)
	switch {
	case p.mode == WireGuard:
		want = p.wireguard() // even without other nodes, to find out at the start whether the kernel supports it
	case len(p.others) == 0: // there is no other node
	case p.mode == VXLAN:
		want, problems = p.vxlan()
	case p.mode == HostGW:
		want, problems = p.hostGW()
	}
	return want, append(refused, problems...)
}

// vxlan returns the state for mode VXLAN. The link's MAC is derived from the node's pod CIDR. The
// gateway to another node is the network address of that node's pod CIDR, which is assigned to its
// link.
func (p planner) vxlan() (State, []string) {
	var source netip.Addr
	if a := p.self.Addresses; len(a) > 0 && a[0].Is6() {
		source = a[0]
	}
	want := NewState(Link{Name: p.link, Type: "vxlan", Fixed: vxlanFixed(source), Source: source, MAC: macOf(p.self.PodCIDRs[0]), MTU: p.mtu, Up: true, Hardened: true})
	p.addSources(want)
	var problems []string
	for _, n := range p.others {
		to := n.address(p.self)
		if !to.IsValid() {
			problems = append(problems, fmt.Sprintf("node %s has no address in the same family as %s, so its pods cannot be reached", n.Name, p.self.Addresses[0]))
			continue
		}
		mac := macOf(n.PodCIDRs[0])
		want.put(FDBEntry{MAC: mac, To: to})
		for _, b := range p.reachable(n) {
			want.put(Neighbour{Addr: b.Addr(), MAC: mac})
			want.put(Route{Dst: b, Via: b.Addr(), Dev: p.link, Src: p.self.source(b), OnLink: true, Metric: hostnet.DefaultMetric(b.Addr()), MTU: p.routeMTU(n, b)})
		}
	}
	return want, problems
}

// hostGW returns the state for mode HostGW. The nodes must be on the same network.
func (p planner) hostGW() (State, []string) {
	want := State{}
	var problems []string
	for _, n := range p.others {
		for _, b := range p.reachable(n) {
			via, ok := p.gateway(n, b)
			if !ok {
				problems = append(problems, fmt.Sprintf("node %s (%s) shares no network with this one, so host-gw cannot reach its pods in %s: choose --overlay vxlan", n.Name, n.Addresses[0], b))
				continue
			}
			want.put(via)
		}
	}
	return want, problems
}

// gateway returns the route to a node's pod CIDR via an address of the node in the same family.
func (p planner) gateway(n Node, b netip.Prefix) (Route, bool) {
	for _, a := range n.Addresses {
		if l, ok := p.underlay.shared(a); ok && a.Is4() == b.Addr().Is4() {
			return Route{Dst: b, Via: a, Dev: l.Name, Metric: hostnet.DefaultMetric(b.Addr()), MTU: p.routeMTU(n, b)}, true
		}
	}
	return Route{}, false
}

// wireguard returns the state for mode WireGuard. It skips nodes that have not published their key
// yet. If several nodes have the same key, all of their pod CIDRs are routed to the holder of the
// private key. A node that copies another node's key therefore loses its own traffic and does not
// receive the other's.
func (p planner) wireguard() State {
	want := NewState(Link{Name: p.link, Type: "wireguard", Fixed: wireguardFixed, MTU: p.mtu, Up: true, Hardened: true, PublicKey: p.publicKey})
	p.addSources(want)
	allowed := map[string][]netip.Prefix{}
	for _, n := range p.others {
		to, blocks := n.address(p.self), p.reachable(n)
		if n.PublicKey == "" || n.PublicKey == p.publicKey || !to.IsValid() || len(blocks) == 0 {
			continue
		}
		peer := Peer{PublicKey: n.PublicKey, Endpoint: netip.AddrPortFrom(to, WireGuardPort)}
		if first, ok := want[peer.Key()].(Peer); ok {
			peer = first
		}
		allowed[n.PublicKey] = append(allowed[n.PublicKey], blocks...)
		peer.Allowed = joinPrefixes(allowed[n.PublicKey])
		want[peer.Key()] = peer
		for _, b := range blocks {
			want.put(Route{Dst: b, Dev: p.link, Src: p.self.source(b), Metric: hostnet.DefaultMetric(b.Addr()), MTU: p.routeMTU(n, b)})
		}
	}
	return want
}

// addSources adds the source addresses with which the node's own processes reach pods on other
// nodes. With the node's own address as the source, replies would take another route.
func (p planner) addSources(want State) {
	for _, b := range p.self.PodCIDRs {
		want.put(Address{netip.PrefixFrom(b.Addr(), b.Addr().BitLen())})
	}
}

// reachable returns the other node's pod CIDRs in the families that this node has, too.
func (p planner) reachable(n Node) (blocks []netip.Prefix) {
	for _, b := range n.PodCIDRs {
		if p.self.source(b).IsValid() {
			blocks = append(blocks, b)
		}
	}
	return blocks
}

// put adds an item, unless its key exists: the oldest node takes precedence.
func (s State) put(i Item) {
	if _, taken := s[i.Key()]; !taken {
		s[i.Key()] = i
	}
}

// macOf returns the MAC of a node's vxlan link, which is derived from the node's pod CIDR. It is
// locally administered, and unique for IPv4.
func macOf(block netip.Prefix) MAC {
	if a := block.Addr(); a.Is4() {
		b := a.As4()
		return MAC{0x0e, 0x73, b[0], b[1], b[2], b[3]}
	}
	h := fnv.New64a()
	_, _ = h.Write(block.Addr().AsSlice()) // cannot fail
	sum := h.Sum(nil)
	return MAC{0x0e, 0x76, sum[0] ^ sum[4], sum[1] ^ sum[5], sum[2] ^ sum[6], sum[3] ^ sum[7]}
}
