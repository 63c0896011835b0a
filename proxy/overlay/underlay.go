package overlay

import (
	"fmt"
	"net/netip"
	"slices"
)

// Underlay describes the networks of the box that the overlay runs on.
type Underlay struct {
	// Links are the links with addresses, except for loopback and the overlay's own link.
	Links []Uplink
	// Default is the index of the link with the default route, 0 if there is none.
	Default int
	// Overlay is the index of the overlay's own link, 0 if there is none.
	Overlay int
}

// Uplink is a link of the box.
type Uplink struct {
	Index int
	Name  string
	MTU   int
	Up    bool
	// Prefixes are the link's addresses with the prefix length of their network.
	Prefixes []netip.Prefix
}

// uplink returns the link that has one of the node's addresses. If there is none, because the node
// is behind NAT, it returns the link with the default route.
func (u Underlay) uplink(addresses []netip.Addr) (Uplink, bool) {
	for _, a := range addresses {
		for _, l := range u.Links {
			if slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Addr() == a }) {
				return l, true
			}
		}
	}
	return u.byIndex(u.Default)
}

func (u Underlay) byIndex(index int) (Uplink, bool) {
	i := slices.IndexFunc(u.Links, func(l Uplink) bool { return l.Index == index })
	if i < 0 {
		return Uplink{}, false
	}
	return u.Links[i], true
}

// shared returns the link that is on the same network as another node's address.
func (u Underlay) shared(other netip.Addr) (Uplink, bool) {
	best, bits := Uplink{}, -1
	for _, l := range u.Links {
		for _, p := range l.Prefixes {
			if l.Up && p.Addr() != other && p.Bits() > bits && p.Contains(other) {
				best, bits = l, p.Bits()
			}
		}
	}
	return best, bits >= 0
}

const (
	// defaultMTU is used if there is no uplink.
	defaultMTU = 1500
	// MinMTU and minMTU6 are the minimum MTUs for pods: every IPv4 host accepts packets of 576
	// bytes, and every IPv6 link has an MTU of at least 1280.
	MinMTU, minMTU6 = 576, 1280
)

// MTUError is a one-line error about an MTU that does not fit.
type MTUError struct{ text string }

// Error implements error.
func (m *MTUError) Error() string { return m.text }

func mtuError(format string, args ...any) *MTUError { return &MTUError{fmt.Sprintf(format, args...)} }

// mtu returns the MTU for pods: the largest that fits the uplink, or the configured one if that is
// lower. If it returns an error, the MTU is the best possible value, or 0 if there is none.
func (u Underlay) mtu(mode Mode, self Node, configured int) (int, error) {
	name, size := "the uplink", defaultMTU
	if l, ok := u.uplink(self.Addresses); ok {
		name, size = l.Name, l.MTU
	}
	v6 := len(self.Addresses) > 0 && self.Addresses[0].Is6()
	fits, least := min(size-mode.overhead(v6), 65535), MinMTU
	if slices.ContainsFunc(self.PodCIDRs, func(p netip.Prefix) bool { return p.Addr().Is6() }) {
		least = minMTU6
		// IPv6 cannot do with less, so the link below has to fragment (RFC 8200, section 5). Linux does
		// not fragment vxlan packets of IPv6.
		if fits >= MinMTU && (mode == WireGuard || mode == VXLAN && !v6) {
			fits = max(fits, least)
		}
	}
	switch {
	case fits < least:
		return 0, mtuError("mtu: %s has an MTU of %d, which leaves %d for pods with overlay %s, but they need at least %d: raise the MTU of %s, or choose another --overlay",
			name, size, fits, mode, least, name)
	case configured > fits:
		return fits, mtuError("mtu: %d is too large: %s has an MTU of %d, which leaves %d for pods with overlay %s; set a lower --mtu or omit it; pods use %d",
			configured, name, size, fits, mode, fits)
	case configured > 0 && configured < least:
		return fits, mtuError("mtu: %d is too small, pods need at least %d: set a higher --mtu or omit it; pods use %d", configured, least, fits)
	case configured > 0:
		return configured, nil
	}
	return fits, nil
}
