package loadbalancer

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

const (
	// DefaultPool is the pool for services that do not choose one.
	DefaultPool = "default"
	// nodesPool is the name with which a service chooses the addresses of the nodes.
	nodesPool = "nodes"
)

// Range is a range of addresses of one family that belongs to a pool. It includes First and Last.
type Range struct {
	Pool        string
	First, Last netip.Addr
}

// Pools are the ranges of all pools, in the order in which they are used.
type Pools []Range

// ParsePools parses ranges in the form [NAME=]CIDR, [NAME=]FIRST-LAST or [NAME=]ADDRESS. Those without a
// name belong to DefaultPool. The errors name each range that is invalid or overlaps another.
func ParsePools(texts []string) (pools Pools, errs []error) {
	for _, text := range texts {
		r, err := parseRange(text)
		if err != nil {
			errs = append(errs, fmt.Errorf("%q: %w", text, err))
		} else if i := slices.IndexFunc(pools, r.overlaps); i >= 0 {
			errs = append(errs, fmt.Errorf("%s and %s overlap, choose ranges that do not", pools[i], r))
		} else {
			pools = append(pools, r)
		}
	}
	return pools, errs
}

// special are the ranges in which no address identifies one host.
var special = []string{"0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3", "::/64", "fe80::/10", "ff00::/8"}

func parseRange(text string) (Range, error) {
	name, addresses, named := strings.Cut(text, "=")
	if !named {
		name, addresses = DefaultPool, text
	}
	r, err := parseAddresses(strings.TrimSpace(addresses))
	r.Pool = strings.TrimSpace(name)
	switch {
	case len(validation.IsDNS1123Label(r.Pool)) > 0:
		return r, errors.New("the name of a pool consists of lower-case letters, digits and hyphens")
	case r.Pool == nodesPool:
		return r, fmt.Errorf("the name %s stands for the addresses of the nodes, choose another one", nodesPool)
	case errors.Is(err, errHostBits):
		return r, err
	case err != nil || r.First.Zone()+r.Last.Zone() != "":
		return r, errors.New("expected a range like 192.168.1.240/28 or 192.168.1.240-192.168.1.250")
	case r.First.Is4() != r.Last.Is4():
		return r, errors.New("the first and the last address are of different families")
	case r.Last.Less(r.First):
		return r, errors.New("the last address comes before the first")
	}
	for _, s := range special {
		if r.Overlaps(netip.MustParsePrefix(s)) {
			return r, fmt.Errorf("addresses in %s cannot be used for services", s)
		}
	}
	return r, nil
}

var errHostBits = errors.New("the address is not the first one of its prefix")

func parseAddresses(text string) (Range, error) {
	if strings.Contains(text, "/") {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			return Range{}, err
		}
		if p != p.Masked() { // whoever writes 192.168.1.240/24 does not mean the whole network
			return Range{}, fmt.Errorf("%w, which begins at %s; use FIRST-LAST for a part of a network", errHostBits, p.Masked().Addr())
		}
		return rangeOf(p), nil
	}
	from, to, found := strings.Cut(text, "-")
	if !found {
		to = from
	}
	first, err := netip.ParseAddr(strings.TrimSpace(from))
	if err != nil {
		return Range{}, err
	}
	last, err := netip.ParseAddr(strings.TrimSpace(to))
	return Range{First: first, Last: last}, err
}

func rangeOf(p netip.Prefix) Range {
	bytes := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(bytes); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(bytes) // has the length of an address
	return Range{First: p.Masked().Addr(), Last: last}
}

func (r Range) String() string { return fmt.Sprintf("%s=%s-%s", r.Pool, r.First, r.Last) }

// Overlaps reports whether the range has an address in p.
func (r Range) Overlaps(p netip.Prefix) bool { return r.overlaps(rangeOf(p)) }

// overlaps also works across families, because all IPv4 addresses sort before those of IPv6.
func (r Range) overlaps(o Range) bool { return !r.Last.Less(o.First) && !o.Last.Less(r.First) }

// avoids reports whether an address is only assigned on request: in most networks, it is the broadcast
// address, the address of the network itself, or that of its routers (RFC 4291, section 2.6.1).
func (r Range) avoids(a netip.Addr) bool {
	bytes := a.As16()
	if a.Is4() {
		return r.First != r.Last && (bytes[15] == 0 || bytes[15] == 255)
	}
	return r.First != r.Last && [8]byte(bytes[8:]) == [8]byte{}
}

// Overlaps reports whether any pool has an address in a prefix.
func (p Pools) Overlaps(prefix netip.Prefix) bool {
	return slices.ContainsFunc(p, rangeOf(prefix).overlaps)
}

// Contains reports whether any pool has an address.
func (p Pools) Contains(a netip.Addr) bool { return p.of(a) != "" }

// of returns the name of the pool that has an address, "" if there is none.
func (p Pools) of(a netip.Addr) string {
	for _, r := range p {
		if r.overlaps(Range{First: a, Last: a}) {
			return r.Pool
		}
	}
	return ""
}

func (p Pools) has(name string) bool {
	return slices.ContainsFunc(p, func(r Range) bool { return r.Pool == name })
}

func (p Pools) hasFamily(name string, ipv4 bool) bool {
	return slices.ContainsFunc(p, func(r Range) bool { return r.Pool == name && r.First.Is4() == ipv4 })
}
