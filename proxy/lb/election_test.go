package lb

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"
)

var vip = netip.MustParseAddr("192.0.2.240")

// lan simulates elections on one link, in steps of a millisecond.
type lan struct {
	t     *testing.T
	now   time.Time
	nodes []*simulated
	// told is the node that has last announced vip, and takeovers counts those of all nodes.
	told      *simulated
	takeovers int
}

type simulated struct {
	*election
	// cut nodes neither send nor receive. frozen ones do not run, and read their frames later.
	cut, frozen bool
	inbox       []advertisement
	wake        bool
}

// newLAN returns a link whose nodes have elected an owner for vip.
func newLAN(t *testing.T) (l *lan, owner *simulated) {
	l = &lan{t: t, now: time.Unix(1e9, 0)}
	for _, name := range []string{"a", "b", "c"} {
		l.nodes = append(l.nodes, &simulated{election: newElection(idOf(name))})
		l.set(l.nodes[len(l.nodes)-1], true)
	}
	l.run(5 * time.Second)
	return l, l.owner()
}

func (l *lan) set(n *simulated, eligible bool) {
	n.set(l.now, map[netip.Addr]candidacy{vip: {eligible: eligible}}, n.view)
	n.wake = true
}

func (l *lan) others(n *simulated) []*simulated {
	return slices.DeleteFunc(slices.Clone(l.nodes), func(o *simulated) bool { return o == n })
}

func (l *lan) run(d time.Duration) {
	for end := l.now.Add(d); l.now.Before(end); l.now = l.now.Add(time.Millisecond) {
		for _, n := range l.nodes {
			if !n.frozen {
				l.step(n)
			}
		}
	}
}

func (l *lan) step(n *simulated) {
	for _, adv := range n.inbox {
		n.wake = n.hear(l.now, adv) || n.wake
	}
	if n.inbox = nil; !n.wake && (n.due.IsZero() || l.now.Before(n.due)) {
		return
	}
	n.wake = false
	act := n.election.step(l.now)
	if n.cut {
		return
	}
	l.takeovers += len(act.taken)
	if slices.Contains(act.announce, vip) {
		l.told = n
	}
	for _, other := range l.others(n) {
		if !other.cut {
			other.inbox = append(other.inbox, act.advertisement)
		}
	}
}

// owner returns the only reachable owner of vip, to which clients must send.
func (l *lan) owner() *simulated {
	l.t.Helper()
	owners := slices.DeleteFunc(slices.Clone(l.nodes), func(n *simulated) bool { return n.cut || n.frozen || !n.owns(vip) })
	if len(owners) != 1 || l.told != owners[0] {
		l.t.Fatalf("there are %d owners, or clients were last told of another node", len(owners))
	}
	return owners[0]
}

func TestFailover(t *testing.T) {
	for phase := time.Duration(0); phase < interval; phase += 10 * time.Millisecond {
		l, first := newLAN(t)
		l.run(phase)
		first.cut = true
		l.run(silence + maxSkew + 5*time.Millisecond)
		second := l.owner()
		l.run(time.Minute / 10) // until clients are no longer told
		first.cut = false
		l.run(time.Second)
		if l.owner() != second {
			t.Fatal("the former owner has taken its address back")
		}
	}
}

// TestPartitionHeals checks that clients are corrected, whichever owner hears the other first.
func TestPartitionHeals(t *testing.T) {
	for phase := time.Duration(0); phase < interval; phase += 10 * time.Millisecond {
		for i := range 2 {
			l, owner := newLAN(t)
			alone := []*simulated{owner, l.others(owner)[0]}[i]
			alone.cut = true
			l.run(5*time.Second + phase)
			alone.cut, l.told, l.takeovers = false, nil, 0
			l.run(3 * interval)
			if l.owner(); l.takeovers > 0 {
				t.Fatal("a third node has taken over")
			}
		}
	}
}

func TestHandover(t *testing.T) {
	l, first := newLAN(t)
	l.set(first, false)
	l.run(maxSkew/4 + 5*time.Millisecond)
	if l.owner() == first {
		t.Fatal("the owner has kept its address")
	}
}

// TestEndpointMoves checks that a node takes an address without an owner as soon as it is eligible.
func TestEndpointMoves(t *testing.T) {
	l, first := newLAN(t)
	for _, n := range l.nodes {
		l.set(n, false)
	}
	l.run(maxSkew)
	if slices.ContainsFunc(l.nodes, func(n *simulated) bool { return n.owns(vip) || !n.due.IsZero() }) {
		t.Fatal("a node that is not eligible owns the address, or has a timer")
	}
	second := l.others(first)[0]
	l.set(second, true)
	if l.run(time.Millisecond); l.owner() != second {
		t.Fatal("another node owns the address")
	}
}

func TestNoFlapping(t *testing.T) {
	for name, c := range map[string]struct {
		owner, others bool
		pause         time.Duration
	}{
		"busy owner":      {true, false, silence - interval - 5*time.Millisecond},
		"busy others":     {false, true, 5 * time.Second},
		"paused together": {true, true, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			l, owner := newLAN(t)
			l.takeovers = 0
			for range 10 {
				for _, n := range l.nodes {
					n.frozen = n == owner && c.owner || n != owner && c.others
				}
				l.run(c.pause)
				for _, n := range l.others(owner) {
					n.frozen = false
				}
				l.run(time.Millisecond)
				owner.frozen = false
				l.run(time.Second + 17*time.Millisecond)
			}
			if l.owner() != owner || l.takeovers > 0 {
				t.Fatalf("there were %d takeovers", l.takeovers)
			}
		})
	}
}

// TestLostOwner replaces an owner that the cluster has lost, although that thinks the same of the others.
func TestLostOwner(t *testing.T) {
	l, lost := newLAN(t)
	lost.view = view{revision: 10, ready: map[nodeID]bool{lost.self: true}}
	ready := map[nodeID]bool{}
	for _, n := range l.others(lost) {
		ready[n.self], n.view = true, view{revision: 11, ready: ready}
	}
	l.run(time.Second)
	successor := l.owner()
	l.takeovers = 0
	if l.run(10 * time.Second); successor == lost || l.takeovers > 0 {
		t.Fatalf("the lost node has the address, or there were %d more takeovers", l.takeovers)
	}
}

func TestAddressesSpread(t *testing.T) {
	l, _ := newLAN(t)
	wanted := map[netip.Addr]candidacy{}
	for a := vip; len(wanted) < 15; a = a.Next() {
		wanted[a] = candidacy{eligible: true}
	}
	for _, n := range l.nodes {
		n.set(l.now, wanted, view{})
		n.wake = true
	}
	l.run(2 * time.Second)
	total := 0
	for _, n := range l.nodes {
		owned := len(slices.DeleteFunc(slices.Collect(maps.Keys(wanted)), func(a netip.Addr) bool { return !n.owns(a) }))
		if total += owned; owned == 0 {
			t.Error("a node has no address")
		}
	}
	if total != len(wanted) {
		t.Errorf("%d addresses have %d owners", len(wanted), total)
	}
}
