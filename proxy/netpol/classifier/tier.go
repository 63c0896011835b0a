package classifier

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"skiff/internal/protocol/networkpolicy"
)

// firstMatch returns the tree that leads to the verdict of the first rule that matches a connection, nil if none can.
func firstMatch(rules []rule, d networkpolicy.Direction, b *budget) *Chain {
	peers := make([][]Range[netip.Addr], len(rules))
	for i := range rules {
		peers[i] = rules[i].peers
	}
	// Most peers have the same rules as others.
	known := map[string]*Chain{}
	var key []byte
	return peersChain(d, partition(peers, b, func(indexes []int) *Chain {
		key = key[:0]
		for _, i := range indexes {
			key = binary.AppendUvarint(key, uint64(i))
		}
		chain, ok := known[string(key)]
		if !ok {
			chain = firstPort(rules, indexes, b)
			known[string(key)] = chain
		}
		return chain
	}))
}

// firstPort is like firstMatch for a peer that the rules with these indexes match.
func firstPort(rules []rule, indexes []int, b *budget) *Chain {
	var ports [][]Range[Port]
	var otherwise *Chain
	for _, i := range indexes {
		if rules[i].anyPort {
			otherwise = rules[i].verdict
			break
		}
		ports = append(ports, rules[i].ports)
	}
	branches := partition(ports, b, func(matching []int) *Chain { return rules[indexes[matching[0]]].verdict })
	if len(branches) > 0 {
		b.spend(chainCost)
	}
	return portsChain(branches, otherwise)
}

// tier is the compiled form of the policies that select a pod in one tier.
type tier struct {
	chains []*Chain
	cost   int
	// used and charged are the last compilation that has used the tier, and the last budget that has paid for it.
	used    uint64
	charged *budget
}

// compileTier returns the chains for policies of one tier, which select the pod.
func (c *Classifier) compileTier(policies []*networkpolicy.Policy, pod *networkpolicy.Pod, d networkpolicy.Direction, b *budget) []*Chain {
	if len(policies) == 0 {
		return nil
	}
	var key []byte
	resolutions, named := make([]*resolution, len(policies)), false
	for i, p := range policies {
		r := c.resolveAndCharge(p, d, b)
		resolutions[i], named, key = r, named || r.named, binary.AppendUvarint(key, r.serial)
	}
	if named && d == networkpolicy.Ingress {
		for _, p := range pod.Ports {
			key = append(binary.AppendUvarint(append(key, 0), uint64(PortOf(p.Protocol, p.First))), p.Name...)
		}
	}
	t := c.tiers[string(key)]
	if t == nil {
		before := b.total()
		t = &tier{chains: build(policies[0].Tier, rulesFor(pod, resolutions, b), d, b), charged: b}
		if t.cost = b.total() - before; b.exceeded() {
			return nil
		}
		c.tiers[string(key)] = t
	}
	if t.charged != b {
		b.spend(t.cost)
	}
	t.used, t.charged = c.compilations, b
	return t.chains
}

// resolveAndCharge is like resolve, but charges each budget once, so that the result does not depend on what is cached.
func (c *Classifier) resolveAndCharge(p *networkpolicy.Policy, d networkpolicy.Direction, b *budget) *resolution {
	cached := c.resolutions[d][p] != nil
	r := c.resolve(p, d, b)
	if cached && r.charged != b {
		b.spend(r.cost)
	}
	r.charged = b
	return r
}

// rulesFor returns the rules in order, with the pod's numbers for the named ports of ingress rules.
func rulesFor(pod *networkpolicy.Pod, resolutions []*resolution, b *budget) (rules []rule) {
	for _, resolution := range resolutions {
		for _, r := range resolution.rules {
			if len(r.names) > 0 {
				r.ports = slices.Clone(r.ports)
				for _, port := range namedPorts(pod, r.names, b) {
					r.ports = append(r.ports, Range[Port]{port, port})
				}
				r.ports = merge(r.ports)
			}
			rules = append(rules, r)
		}
	}
	return rules
}

func build(t networkpolicy.Tier, rules []rule, d networkpolicy.Direction, b *budget) []*Chain {
	b.spend(2 * chainCost)
	if t != networkpolicy.NetworkPolicyTier {
		return []*Chain{firstMatch(rules, d, b)}
	}
	// These rules only allow, so their order is irrelevant. In one tree, the ports that are open
	// to everyone would be repeated for each peer.
	var open, restricted []rule
	for _, r := range rules {
		if r.anyPeer {
			open = append(open, r)
		} else {
			restricted = append(restricted, r)
		}
	}
	return []*Chain{firstMatch(restricted, d, b), firstMatch(open, d, b)}
}
