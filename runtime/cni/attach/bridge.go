package attach

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"

	"skiff/internal/host/hostnet"
)

const errNoDevice = syscall.ENODEV

// ensureBridge creates the bridge if necessary, sets its addresses to exactly those of the
// gateways, and sets it up.
func ensureBridge(s Spec) (netlink.Link, error) {
	br, err := netlink.LinkByName(s.Bridge)
	if isNotFound(err) {
		br, err = createBridge(s)
	}
	if err != nil {
		return nil, err
	}
	if br.Type() != "bridge" {
		return nil, fmt.Errorf("a link of this name exists and is a %s", br.Type())
	}
	if s.MTU != 0 && br.Attrs().MTU != s.MTU {
		if err := netlink.LinkSetMTU(br, s.MTU); err != nil {
			return nil, fmt.Errorf("set mtu %d: %w", s.MTU, err)
		}
	}
	v6 := slices.ContainsFunc(s.Addresses, func(a Address) bool { return a.IP.Is6() })
	if err := errors.Join(ignoreAnnouncements(s.Bridge, v6), skipDAD(s.Bridge, s.Addresses)); err != nil {
		return nil, err
	}
	if err := ensureGateways(br, s.Addresses); err != nil {
		return nil, err
	}
	if br.Attrs().Flags&net.FlagUp == 0 {
		if err := netlink.LinkSetUp(br); err != nil {
			return nil, fmt.Errorf("set up: %w", err)
		}
	}
	return br, enableForwarding(s)
}

func createBridge(s Spec) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU = s.Bridge, s.MTU
	// Set a fixed MAC: by default a bridge uses the lowest MAC of its ports, and pods would lose
	// their gateway whenever that changes.
	attrs.HardwareAddr = macOf(s.Addresses[0].Gateway)
	noSnooping := false
	br := &netlink.Bridge{LinkAttrs: attrs, MulticastSnooping: &noSnooping}
	// Plugins run in parallel, so another one may just have created the bridge.
	if err := netlink.LinkAdd(br); err != nil && !errors.Is(err, syscall.EEXIST) {
		return nil, fmt.Errorf("create: %w", err)
	}
	return netlink.LinkByName(s.Bridge)
}

func ensureGateways(br netlink.Link, addrs []Address) error {
	have, err := hostnet.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(br, netlink.FAMILY_ALL) })
	if err != nil {
		return fmt.Errorf("list addresses: %w", err)
	}
	missing := map[string]bool{}
	for _, a := range addrs {
		missing[netip.PrefixFrom(a.Gateway, a.Subnet.Bits()).String()] = true
	}
	for _, h := range have {
		cidr := h.IPNet.String()
		switch {
		case missing[cidr]:
			delete(missing, cidr)
		case h.IP.IsLinkLocalUnicast():
		default:
			// The node's pod CIDR has changed: the old gateway would attract traffic.
			if err := netlink.AddrDel(br, &h); err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) {
				return fmt.Errorf("remove address %s: %w", cidr, err)
			}
		}
	}
	for cidr := range missing {
		addr, err := netlink.ParseAddr(cidr)
		if err != nil {
			return err
		}
		noDAD(addr)
		if err := netlink.AddrReplace(br, addr); err != nil {
			return fmt.Errorf("add address %s: %w", cidr, err)
		}
	}
	return nil
}

// skipDAD disables duplicate address detection on a link. It takes seconds, during which the node
// could not even resolve a pod's address.
func skipDAD(link string, addrs []Address) error {
	for _, a := range addrs {
		if a.IP.Is6() {
			return setSysctls("net/ipv6/conf/"+link+"/accept_dad", "0", "net/ipv6/conf/"+link+"/dad_transmits", "0")
		}
	}
	return nil
}

// noDAD makes an IPv6 address usable immediately: no other host can have it.
func noDAD(addr *netlink.Addr) {
	if addr.IP.To4() == nil {
		addr.Flags |= syscall.IFA_F_NODAD
	}
}

func enableForwarding(s Spec) error {
	for _, a := range s.Addresses {
		if err := hostnet.EnableForwarding(a.IP); err != nil {
			return err
		}
	}
	// Disable redirects: pods on one bridge must communicate through the gateway, because they have no
	// route to each other.
	return setSysctls("net/ipv4/conf/"+s.Bridge+"/send_redirects", "0")
}

// setSysctls sets sysctls, given as pairs of name and value.
func setSysctls(pairs ...string) error {
	for i := 0; i+1 < len(pairs); i += 2 {
		if err := hostnet.SetSysctl(pairs[i], pairs[i+1]); err != nil {
			return err
		}
	}
	return nil
}

// RemoveBridge deletes the bridge if it exists.
func RemoveBridge(name string) error { return deleteLink(name) }
