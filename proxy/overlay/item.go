package overlay

import (
	"bytes"
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"strings"
)

// Kind is the kind of an item. Items depend only on items of lower kinds.
type Kind int

// The kinds of items.
const (
	KindLink Kind = iota
	KindAddress
	KindPeer
	KindFDBEntry
	KindNeighbour
	KindRoute
)

// Key identifies an item. Items with the same key are versions of the same item, possibly with
// different properties.
type Key struct {
	Kind   Kind
	Prefix netip.Prefix
	MAC    MAC
	Metric int
	// Peer is the public key of a WireGuard peer, as text.
	Peer string
}

func (k Key) compare(o Key) int {
	return cmp.Or(
		cmp.Compare(k.Kind, o.Kind), k.Prefix.Addr().Compare(o.Prefix.Addr()), cmp.Compare(k.Prefix.Bits(), o.Prefix.Bits()),
		bytes.Compare(k.MAC[:], o.MAC[:]), cmp.Compare(k.Metric, o.Metric), cmp.Compare(k.Peer, o.Peer),
	)
}

// Item is an entry in one of the kernel's tables. Items are comparable.
type Item interface {
	fmt.Stringer
	Key() Key
}

// State is the part of the kernel's tables that belongs to the overlay.
type State map[Key]Item

// NewState returns a state with the given items.
func NewState(items ...Item) State {
	s := State{}
	for _, i := range items {
		s[i.Key()] = i
	}
	return s
}

// MAC is a link-layer address.
type MAC [6]byte

// String implements fmt.Stringer.
func (m MAC) String() string { return net.HardwareAddr(m[:]).String() }

// Link is the overlay's link.
type Link struct {
	Name string
	// Type is the kernel's name for the link's type. Fixed describes the properties that cannot be
	// changed in place.
	Type, Fixed string
	// Source is the source address of a vxlan link's packets; invalid if routes determine it.
	Source netip.Addr
	// MAC is zero for a link without one.
	MAC MAC
	MTU int
	Up  bool
	// PublicKey is the public key of a WireGuard link.
	PublicKey string
	// Hardened means that the settings in hardening are applied.
	Hardened bool
}

// Key implements Item.
func (l Link) Key() Key { return Key{Kind: KindLink} }

// String implements fmt.Stringer.
func (l Link) String() string {
	state := "down"
	if l.Up {
		state = "up"
	}
	address := cmp.Or(l.PublicKey, l.MAC.String())
	return fmt.Sprintf("link %s %s %s address %s mtu %d %s", l.Name, l.Type, l.Fixed, address, l.MTU, state)
}

// Address is an address of the overlay's link.
type Address struct{ Prefix netip.Prefix }

// Key implements Item.
func (a Address) Key() Key { return Key{Kind: KindAddress, Prefix: a.Prefix} }

// String implements fmt.Stringer.
func (a Address) String() string { return "address " + a.Prefix.String() }

// FDBEntry is a forwarding entry of a vxlan link: the node that receives frames for a MAC.
type FDBEntry struct {
	MAC MAC
	To  netip.Addr
}

// Key implements Item.
func (f FDBEntry) Key() Key { return Key{Kind: KindFDBEntry, MAC: f.MAC} }

// String implements fmt.Stringer.
func (f FDBEntry) String() string { return fmt.Sprintf("forward %s to %s", f.MAC, f.To) }

// Neighbour maps the address of a gateway on the overlay's link to its MAC.
type Neighbour struct {
	Addr netip.Addr
	MAC  MAC
}

// Key implements Item.
func (n Neighbour) Key() Key {
	return Key{Kind: KindNeighbour, Prefix: netip.PrefixFrom(n.Addr, n.Addr.BitLen())}
}

// String implements fmt.Stringer.
func (n Neighbour) String() string { return fmt.Sprintf("neighbour %s at %s", n.Addr, n.MAC) }

// Route is a route to another node's pod CIDR.
type Route struct {
	Dst netip.Prefix
	// Via is the gateway, invalid if there is none.
	Via netip.Addr
	// Dev is the name of the link.
	Dev string
	// Src is the source address for this node's own processes, invalid if the kernel chooses it.
	Src netip.Addr
	// OnLink means that Via is directly reachable, even though it is not in a network of the link.
	OnLink bool
	Metric int
	// MTU is 0 if the link's applies.
	MTU int
}

// Key implements Item.
func (r Route) Key() Key { return Key{Kind: KindRoute, Prefix: r.Dst, Metric: r.Metric} }

// String implements fmt.Stringer.
func (r Route) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "route %s", r.Dst)
	if r.Via.IsValid() {
		fmt.Fprintf(&b, " via %s", r.Via)
	}
	fmt.Fprintf(&b, " dev %s", r.Dev)
	if r.Src.IsValid() {
		fmt.Fprintf(&b, " src %s", r.Src)
	}
	if r.OnLink {
		b.WriteString(" onlink")
	}
	if r.MTU != 0 {
		fmt.Fprintf(&b, " mtu %d", r.MTU)
	}
	return b.String()
}
