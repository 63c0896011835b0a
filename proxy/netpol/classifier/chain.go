package classifier

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"net/netip"
	"slices"
	"strings"

	"skiff/internal/protocol/networkpolicy"
)

// Ruleset has the chains for the new connections of a node's pods, by direction and the pod's address. Connections that
// get no verdict are allowed.
type Ruleset [2]map[netip.Addr]*Chain

// Chain is a node of a decision tree. It is immutable, and has one of Tiers, Peers, Ports and Verdict.
type Chain struct {
	// Name is the same for chains with the same content, and differs otherwise.
	Name string

	// Tiers are evaluated in order, until one allows or denies the connection.
	Tiers []*Chain
	// Peers are sorted and disjoint. They match the source of ingress, or the destination of egress.
	Peers     []Branch[netip.Addr]
	Direction networkpolicy.Direction
	// Ports are sorted and disjoint, and each has one protocol. Otherwise, if not nil, is for all other packets.
	Ports     []Branch[Port]
	Otherwise *Chain
	Verdict   *Verdict

	// paths is the number of ways through the chain. The kernel follows each one when it validates a transaction.
	paths int
}

// Branch leads to another chain for the values in a range.
type Branch[T any] struct {
	Range[T]
	Next *Chain
}

// Verdict is the action of a policy.
type Verdict struct {
	Kind, Namespace, Name string
	Direction             networkpolicy.Direction
	Action                networkpolicy.Action
}

// Children calls f for each chain that c refers to.
func (c *Chain) Children(f func(*Chain)) {
	for _, tier := range c.Tiers {
		f(tier)
	}
	for _, b := range c.Peers {
		f(b.Next)
	}
	for _, b := range c.Ports {
		f(b.Next)
	}
	if c.Otherwise != nil {
		f(c.Otherwise)
	}
}

// maxName is a little less than the kernel's limit for names.
const maxName = 240

func verdictChain(p *networkpolicy.Policy, d networkpolicy.Direction, action networkpolicy.Action) *Chain {
	scope := cmp.Or(p.Namespace, p.Kind) // no namespace has capital letters
	name := strings.Join([]string{string(action), d.String(), scope, p.Name}, "/")
	if len(name) > maxName {
		name = hashed(name[:maxName-32], []byte(name))
	}
	return &Chain{Name: name, paths: 1, Verdict: &Verdict{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name, Direction: d, Action: action}}
}

// tiersChain ignores tiers that are nil, and returns nil if all are.
func tiersChain(tiers ...*Chain) *Chain {
	tiers = slices.DeleteFunc(tiers, func(c *Chain) bool { return c == nil })
	switch len(tiers) {
	case 0:
		return nil
	case 1:
		return tiers[0]
	}
	return complete("tiers", &Chain{Tiers: tiers}, nil)
}

func peersChain(d networkpolicy.Direction, peers []Branch[netip.Addr]) *Chain {
	if len(peers) == 0 {
		return nil
	}
	if len(peers) == 2 && peers[0].Range == everyone[0] && peers[1].Range == everyone[1] && peers[0].Next.Name == peers[1].Next.Name {
		return peers[0].Next
	}
	if len(peers) > maxFlatPeers {
		peers = groupPeers(d, peers)
	}
	return flatPeersChain(d, peers)
}

// A chain never changes, so each new pod would replace all peers of the chains that select it. Long
// lists therefore have two levels, and a change only replaces one group and the list of groups.
const (
	maxFlatPeers = 256
	// A group has minGroup peers, and on average groupSpread more.
	minGroup, groupSpread = 16, 48
)

// groupPeers returns a branch for each group. Where a group ends depends on the addresses, not on
// their positions, so that a new peer leaves the other groups as they are.
func groupPeers(d networkpolicy.Direction, peers []Branch[netip.Addr]) (groups []Branch[netip.Addr]) {
	start := 0
	for i, b := range peers {
		lastOfFamily := i == len(peers)-1 || peers[i+1].First.Is4() != b.First.Is4()
		if lastOfFamily || i+1-start >= minGroup && crc32.ChecksumIEEE(b.First.AsSlice())%groupSpread == 0 {
			groups = append(groups, Branch[netip.Addr]{Range[netip.Addr]{peers[start].First, b.Last}, flatPeersChain(d, peers[start:i+1])})
			start = i + 1
		}
	}
	return groups
}

func flatPeersChain(d networkpolicy.Direction, peers []Branch[netip.Addr]) *Chain {
	var keys []byte
	for _, b := range peers {
		keys = append(b.Last.AppendTo(append(b.First.AppendTo(keys), '-')), ',')
	}
	return complete(d.String()+"-peers", &Chain{Peers: peers, Direction: d}, keys)
}

func portsChain(ports []Branch[Port], otherwise *Chain) *Chain {
	if len(ports) == 0 {
		return otherwise
	}
	var keys []byte
	for _, b := range ports {
		keys = binary.BigEndian.AppendUint64(keys, uint64(b.First)<<32|uint64(b.Last))
	}
	return complete("ports", &Chain{Ports: ports, Otherwise: otherwise}, keys)
}

// complete sets the fields of a chain that follow from its keys and children.
func complete(kind string, c *Chain, keys []byte) *Chain {
	content := append(binary.BigEndian.AppendUint32(nil, uint32(len(keys))), keys...)
	c.Children(func(child *Chain) {
		content = append(append(content, child.Name...), 0)
		c.paths = min(c.paths+child.paths, namespaceBudget)
	})
	c.Name = hashed(kind, content)
	return c
}

// hashed returns a name that a tenant cannot make collide with that of another one's chain.
func hashed(prefix string, content []byte) string {
	sum := sha256.Sum256(content)
	return prefix + "-" + hex.EncodeToString(sum[:12])
}
