package conntrack

import (
	"maps"
	"net/netip"
	"slices"

	"skiff/internal/host/conntrack"
	"skiff/proxy/service"
)

// serving is the set of endpoints that a frontend's clients may keep. It is nil for a removed
// frontend; all entries that were forwarded are then stale.
type serving map[netip.AddrPort]bool

func servingOf(b *service.Backend) serving {
	s := make(serving, len(b.Serving))
	for _, ep := range b.Serving {
		s[ep] = true
	}
	return s
}

// stale matches stale entries.
type stale struct {
	// frontends are the frontends whose entries are checked, with their endpoints.
	frontends map[service.Frontend]serving
	// own are this node's addresses, which serve node ports.
	own map[netip.Addr]bool
	// ranges are address ranges that belong only to frontends, except for the addresses in except.
	ranges []netip.Prefix
	except []netip.Addr
}

func newStale() *stale { return &stale{frontends: map[service.Frontend]serving{}} }

// add adds a changed frontend if the change may have made entries stale.
func (s *stale) add(c service.Change) {
	switch {
	case c.New == nil:
		s.frontends[c.Frontend] = nil
	case c.Old == nil || !slices.Equal(c.Old.Serving, c.New.Serving):
		s.frontends[c.Frontend] = servingOf(c.New)
	}
}

// exempt keeps the entries of a frontend's new endpoints.
func (s *stale) exempt(f service.Frontend, b *service.Backend) {
	eps, found := s.frontends[f]
	if !found && len(s.ranges) == 0 {
		return
	}
	spared := servingOf(b)
	maps.Copy(spared, eps)
	s.frontends[f] = spared
}

func (s *stale) empty() bool { return len(s.frontends)+len(s.ranges) == 0 }

// nodePorts reports whether any frontend is a node port, which requires the node's addresses.
func (s *stale) nodePorts() bool {
	for f := range s.frontends {
		if f.IsNodePort() {
			return true
		}
	}
	return false
}

// families returns the address families to search.
func (s *stale) families() (list []conntrack.Family) {
	seen := map[conntrack.Family]bool{}
	see := func(a netip.Addr) { seen[conntrack.FamilyOf(a)] = true }
	for f := range s.frontends {
		see(f.Addr)
	}
	for _, p := range s.ranges {
		see(p.Addr())
	}
	return slices.Sorted(maps.Keys(seen))
}

// maxPorts is the maximum number of ports that are searched for individually. For more ports, the
// whole table is read.
const maxPorts = 4

// ports returns the ports to search for. It returns only 0 if all ports are affected, or more
// than maxPorts.
func (s *stale) ports() []uint16 {
	distinct := map[uint16]bool{}
	for f := range s.frontends {
		distinct[f.Port] = true
	}
	if len(s.ranges) > 0 || len(distinct) > maxPorts {
		return []uint16{0}
	}
	return slices.Sorted(maps.Keys(distinct))
}

// match reports whether an entry is stale.
func (s *stale) match(e *conntrack.Entry) bool {
	eps, found := s.frontends[service.Frontend{Addr: e.Destination.Addr(), Protocol: service.UDP, Port: e.Destination.Port()}]
	if to := e.Destination.Addr(); !found && (s.own[to] || to.IsLoopback()) {
		eps, found = s.frontends[service.Frontend{Addr: unspecified(e.Destination.Addr()), Protocol: service.UDP, Port: e.Destination.Port()}]
	}
	switch {
	case found && eps == nil:
		return e.ReplySource != e.Destination
	case found:
		return !eps[e.ReplySource]
	case slices.Contains(s.except, e.Destination.Addr()):
		return e.ReplySource != e.Destination // another program served DNS before
	default:
		return s.inRange(e.Destination.Addr())
	}
}

func (s *stale) inRange(a netip.Addr) bool {
	return slices.ContainsFunc(s.ranges, func(p netip.Prefix) bool { return p.Contains(a) })
}

func unspecified(like netip.Addr) netip.Addr {
	if like.Is6() {
		return netip.IPv6Unspecified()
	}
	return netip.IPv4Unspecified()
}
