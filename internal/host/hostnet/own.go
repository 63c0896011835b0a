package hostnet

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
)

// CheckOwn returns an error if the box does not have one of the addresses that users have configured
// with the flag key. Loopback addresses and those that stand for all addresses are fine.
func CheckOwn(key string, named ...netip.Addr) error {
	named = slices.DeleteFunc(slices.Clone(named), func(a netip.Addr) bool { return a.IsLoopback() || a.IsUnspecified() })
	if len(named) == 0 {
		return nil
	}
	list, err := Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return fmt.Errorf("list addresses: %w", err)
	}
	own := map[netip.Addr]bool{}
	for _, a := range list {
		if ip, ok := netip.AddrFromSlice(a.IP); ok {
			own[ip.Unmap()] = true
		}
	}
	for _, ip := range named {
		if !own[ip] {
			return fmt.Errorf("%s: this box has no address %s (see `ip address`); omit %s to use the address that it has", key, ip, key)
		}
	}
	return nil
}
