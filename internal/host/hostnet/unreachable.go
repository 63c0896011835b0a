package hostnet

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/vishvananda/netlink"
)

// ExplainPull adds advice to the error of an image pull if the box could not connect because it lacks
// the registry's IP family. It looks at the text, because that is all that container runtimes pass on.
func ExplainPull(err error) error {
	if err == nil {
		return nil
	}
	to, ok := unreachable(err.Error())
	if !ok {
		return err
	}
	v4, _ := defaultRoutes(netlink.FAMILY_V4) // without routes, there is no advice
	v6, _ := defaultRoutes(netlink.FAMILY_V6)
	switch {
	case to.Is4() && len(v4) == 0 && len(v6) > 0:
		return fmt.Errorf("%w; this box only has IPv6, but the registry needs IPv4: use a network with NAT64 and DNS64, name a mirror with IPv6 in registries.yaml, or run `skiff images import`", err)
	case to.Is6() && len(v6) == 0 && len(v4) > 0:
		return fmt.Errorf("%w; this box only has IPv4, but the registry needs IPv6: connect the box to IPv6, name a mirror with IPv4 in registries.yaml, or run `skiff images import`", err)
	}
	return err
}

// unreachable returns the address in the text of a dial error that means that there is no route.
func unreachable(text string) (netip.Addr, bool) {
	for _, rest := range strings.Split(text, "dial tcp ")[1:] {
		address, why, _ := strings.Cut(rest, ": ")
		at, err := netip.ParseAddrPort(address)
		for _, noRoute := range []string{"connect: network is unreachable", "connect: cannot assign requested address", "socket: address family not supported"} {
			if err == nil && strings.HasPrefix(why, noRoute) {
				return at.Addr(), true
			}
		}
	}
	return netip.Addr{}, false
}
