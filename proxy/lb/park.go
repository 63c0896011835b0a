package lb

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
)

// parkSeconds is enough for a restart or an upgrade. It also limits how long the box would answer beside
// a node that takes over later.
const parkSeconds = 60

// park adds an address to an interface, so that the kernel answers for it while Skiff does not run. The
// kernel removes it when its time is up. It is deprecated from the start, so the box does not use it.
func park(index int, a netip.Addr) error {
	addr := &netlink.Addr{
		IPNet:     &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())},
		LinkIndex: index, ValidLft: parkSeconds, Flags: unix.IFA_F_NOPREFIXROUTE,
	}
	if a.Is6() {
		addr.Flags |= unix.IFA_F_NODAD
	}
	if err := netlink.AddrAdd(&netlink.Device{Index: index}, addr); err != nil {
		return fmt.Errorf("leave %s to the kernel: %w", a, err)
	}
	return nil
}

// unpark removes those of the guarded addresses that are parked, and returns them.
func unpark(guarded []netip.Addr) (parked []netip.Addr, err error) {
	if len(guarded) == 0 {
		return nil, nil
	}
	list, err := hostnet.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	for _, have := range list {
		a := hostnet.AddrOf(have.IP)
		if bits, size := have.Mask.Size(); bits != size || have.Flags&unix.IFA_F_PERMANENT != 0 || have.PreferedLft != 0 || !slices.Contains(guarded, a) {
			continue
		}
		err := netlink.AddrDel(&netlink.Device{Index: have.LinkIndex}, &netlink.Addr{IPNet: have.IPNet})
		if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
			return parked, fmt.Errorf("remove the address %s: %w", a, err)
		}
		parked = append(parked, a)
	}
	return parked, nil
}

// Remove removes everything that a Balancer or an APIAddress has left on this box.
func Remove() error { return errors.Join(RemoveBalancer(), RemoveRedirect()) }

// RemoveBalancer removes what a Balancer has left on this box.
func RemoveBalancer() error {
	guarded, err := readGuard()
	if err != nil {
		return err
	}
	if _, err := unpark(guarded); err != nil {
		return err
	}
	return setGuard(guarded, nil)
}
