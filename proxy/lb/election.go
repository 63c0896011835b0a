package lb

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"net/netip"
	"time"
)

const (
	// interval is the time between an owner's advertisements.
	interval = 150 * time.Millisecond
	// silence is how long an address has no advertisement before another node takes over. With maxSkew, it
	// is as long as a failover within a second allows, so that a busy owner keeps its addresses.
	silence = 700 * time.Millisecond
	// maxSkew limits the time that a node waits in addition, so that one is first.
	maxSkew = 100 * time.Millisecond
	// lastAnnouncement is the number of the last advertisement after a takeover with which clients are told
	// again, because frames get lost.
	lastAnnouncement = 16
)

// election decides which of the addresses on a link this node owns. As in VRRP (RFC 9568), only owners
// send, and a node takes over when it hears nothing. A node that returns takes nothing back, because every
// move breaks connections.
//
// It does no I/O and has no clock. The caller must call step after set, and when hear asks for it.
type election struct {
	self  nodeID
	view  view
	seats map[netip.Addr]*seat
	// pending are the claims that are sent once, at the next step.
	pending []claim
	// advertise is when the next advertisement is due, and due when the next step is.
	advertise, due time.Time
}

// view is what a node knows of the cluster's nodes.
type view struct {
	// revision is the resource version at which the nodes were read.
	revision uint64
	ready    map[nodeID]bool
}

// seat is the state of one address.
type seat struct {
	eligible, owned bool
	// term is the last one that was heard or, for the owner, its own.
	term uint32
	// deadline is when this node takes over, and heard when another one last claimed the address.
	deadline, heard time.Time
	// extended means that the deadline was moved since then.
	extended bool
	// sent counts the owner's advertisements since clients last needed to be corrected.
	sent int
}

// candidacy is this node's standing for an address.
type candidacy struct {
	// eligible means that it may own the address.
	eligible bool
	// resumed means that it had the address before Skiff was restarted, and nobody took over.
	resumed bool
}

// actions are the result of a step.
type actions struct {
	advertisement advertisement
	// announce are the addresses to send gratuitous ARP or neighbour advertisements for. taken are those
	// among them that this node has just taken over.
	announce, taken []netip.Addr
}

func newElection(self nodeID) *election { return &election{self: self, seats: map[netip.Addr]*seat{}} }

// skew returns this node's delay for an address. It differs between addresses, which spreads them.
func (e *election) skew(a netip.Addr) time.Duration {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(a.AsSlice(), uint64(e.self)))
	return time.Duration(binary.BigEndian.Uint64(sum[:]) % uint64(maxSkew))
}

// set replaces the addresses and the view. A node also follows the addresses for which it is not eligible,
// so that it knows at once whether they have an owner when that changes.
func (e *election) set(now time.Time, wanted map[netip.Addr]candidacy, v view) {
	e.view = v
	for a, c := range wanted {
		s := e.seats[a]
		switch {
		case s == nil && c.resumed:
			e.seats[a] = &seat{deadline: now}
		case s == nil:
			e.seats[a] = &seat{deadline: now.Add(silence + e.skew(a))}
		}
	}
	for a, s := range e.seats {
		if s.eligible = wanted[a].eligible; s.owned && !s.eligible {
			s.owned, s.deadline = false, now.Add(interval) // by then, a successor has advertised
			e.pending = append(e.pending, claim{releasing, s.term, a})
		}
	}
	maps.DeleteFunc(e.seats, func(a netip.Addr, _ *seat) bool { _, keep := wanted[a]; return !keep })
}

// hear handles an advertisement, and reports whether a step is due earlier than before.
func (e *election) hear(now time.Time, adv advertisement) (urgent bool) {
	for _, c := range adv.claims {
		s := e.seats[c.addr]
		switch {
		case s == nil || adv.node == e.self:
		case s.owned && (c.kind != owning || e.beats(s, adv.node, c.term)):
			s.sent = 0
		case c.kind == releasing:
			s.term, s.deadline, urgent = c.term, now.Add(e.skew(c.addr)/4), true
		case c.kind == owning:
			if s.owned {
				s.owned, urgent = false, true
				e.pending = append(e.pending, claim{yielding, s.term, c.addr})
			}
			s.term, s.heard, s.extended, s.deadline = c.term, now, false, now.Add(silence+e.skew(c.addr))
			if s.eligible && e.replaces(adv) {
				s.deadline, urgent = now.Add(e.skew(c.addr)), true
			}
		}
	}
	return urgent
}

// beats reports whether this node keeps an address that another one owns, too. Terms wrap around.
func (e *election) beats(s *seat, rival nodeID, term uint32) bool {
	return int32(s.term-term) > 0 || s.term == term && e.self > rival
}

// replaces reports whether this node takes over from one that still advertises, because the cluster has
// lost or removed that one: its rules no longer follow the pods. Of two nodes that think so of each other,
// the one with the newer view is right.
func (e *election) replaces(adv advertisement) bool {
	return e.view.ready[e.self] && !e.view.ready[adv.node] && e.view.revision > adv.revision
}

// step takes over the addresses whose deadline has passed, and returns what to send. The next step is due
// at e.due, or never if that is zero.
func (e *election) step(now time.Time) (act actions) {
	// If this node did not run for a while, the owner may not have either: they can share a machine.
	stalled := !e.due.IsZero() && now.Sub(e.due) > interval
	for a, s := range e.seats {
		switch {
		case s.owned || !s.eligible || now.Before(s.deadline):
		case stalled && !s.extended:
			s.extended, s.deadline = true, now.Add(2*interval)
		default:
			s.owned, s.term, s.sent, e.advertise = true, s.term+1, 0, now
			act.taken = append(act.taken, a)
		}
	}
	act.advertisement, e.pending = advertisement{node: e.self, revision: e.view.revision, claims: e.pending}, nil
	if !now.Before(e.advertise) {
		e.advertise = now.Add(interval)
		e.claimOwned(&act)
	}
	e.due = e.nextStep()
	return act
}

func (e *election) claimOwned(act *actions) {
	for a, s := range e.seats {
		if !s.owned {
			continue
		}
		act.advertisement.claims = append(act.advertisement.claims, claim{owning, s.term, a})
		if s.sent <= lastAnnouncement {
			if s.sent&(s.sent-1) == 0 { // 0, 1, 2, 4, ...
				act.announce = append(act.announce, a)
			}
			s.sent++
		}
	}
}

func (e *election) nextStep() (next time.Time) {
	for _, s := range e.seats {
		at := s.deadline
		if s.owned {
			at = e.advertise
		}
		if s.eligible && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

func (e *election) owns(a netip.Addr) bool { return e.seats[a] != nil && e.seats[a].owned }
