package overlay

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
)

// Add implements Kernel.
func (k *kernelTables) Add(i Item) error {
	switch i := i.(type) {
	case Link:
		return k.addLink(i)
	case Address:
		return k.onLink(func(l netlink.Link) error {
			addr := &netlink.Addr{IPNet: hostnet.IPNet(i.Prefix)}
			if i.Prefix.Addr().Is6() {
				addr.Flags = unix.IFA_F_NODAD // no other box can have it
			}
			return k.h.AddrReplace(l, addr)
		})
	case Peer:
		return k.setPeer(i)
	case FDBEntry:
		return k.onLink(func(l netlink.Link) error { return k.h.NeighSet(i.entry(l)) })
	case Neighbour:
		return k.onLink(func(l netlink.Link) error { return k.h.NeighSet(i.entry(l)) })
	case Route:
		return k.route(i, k.h.RouteAdd)
	}
	return fmt.Errorf("cannot add a %T", i)
}

// Change implements Kernel.
func (k *kernelTables) Change(i Item) error {
	switch i := i.(type) {
	case Link:
		return k.onLink(func(l netlink.Link) error { return k.setLink(l, i) })
	case Route:
		return k.route(i, k.h.RouteReplace) // replaces only the overlay's own route
	}
	return k.Add(i)
}

// Remove implements Kernel.
func (k *kernelTables) Remove(i Item) error {
	var err error
	switch i := i.(type) {
	case Link:
		err = k.onLink(k.h.LinkDel)
	case Address:
		err = k.onLink(func(l netlink.Link) error { return k.h.AddrDel(l, &netlink.Addr{IPNet: hostnet.IPNet(i.Prefix)}) })
	case Peer:
		err = k.removePeer(i)
	case FDBEntry:
		err = k.onLink(func(l netlink.Link) error { return k.h.NeighDel(i.entry(l)) })
	case Neighbour:
		err = k.onLink(func(l netlink.Link) error { return k.h.NeighDel(i.entry(l)) })
	case Route:
		// Do not specify the link, which may have been removed together with the route.
		err = k.h.RouteDel(&netlink.Route{Dst: hostnet.IPNet(i.Dst), Priority: i.Metric, Protocol: hostnet.OverlayRoutes})
	}
	if isGone(err) {
		return nil
	}
	return err
}

func (k *kernelTables) onLink(do func(netlink.Link) error) error {
	l, err := k.h.LinkByName(k.link)
	if err != nil {
		return err
	}
	if !k.isOverlayLink(l) {
		return unix.ENODEV
	}
	return do(l)
}

// ErrUnsupported means that the kernel does not support a mode.
var ErrUnsupported = errors.New("this kernel does not support the overlay's type of link")

func unsupported(kind string) error {
	return fmt.Errorf("%w: load the module (modprobe %s), or choose another --overlay", ErrUnsupported, kind)
}

func (k *kernelTables) addLink(l Link) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU = k.link, l.MTU
	if l.Type == "wireguard" {
		return k.addWireguard(attrs)
	}
	attrs.HardwareAddr = l.MAC[:]
	link := &netlink.Vxlan{LinkAttrs: attrs, VxlanId: VNI, Port: Port, SrcAddr: l.Source.AsSlice()}
	err := k.h.LinkAdd(link)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return unsupported(l.Type)
	}
	if err == nil {
		return k.start(link)
	}
	if !errors.Is(err, unix.EEXIST) {
		return err
	}
	if other, err := k.h.LinkByName(k.link); err == nil {
		return fmt.Errorf("a link %s of type %s exists that skiff did not create: remove or rename it", k.link, other.Type())
	}
	return fmt.Errorf("another vxlan link on this box uses VNI %d and port %d: remove it, or choose another --overlay", VNI, Port)
}

// start sets a link up. It applies the hardening first, because packets arrive from then on.
func (k *kernelTables) start(l netlink.Link) error {
	if err := harden(k.link); err != nil {
		return err
	}
	return k.h.LinkSetUp(l)
}

// setLink changes the properties that differ.
func (k *kernelTables) setLink(l netlink.Link, to Link) error {
	var errs []error
	a := l.Attrs()
	if to.Type == "wireguard" {
		errs = append(errs, k.setKey())
	}
	if toMAC(a.HardwareAddr) != to.MAC {
		errs = append(errs, k.h.LinkSetHardwareAddr(l, to.MAC[:]))
	}
	if a.MTU != to.MTU {
		errs = append(errs, k.h.LinkSetMTU(l, to.MTU))
	}
	if a.Flags&net.FlagUp == 0 || !hardened(k.link) {
		errs = append(errs, k.start(l))
	}
	return errors.Join(errs...)
}

func (k *kernelTables) route(r Route, write func(*netlink.Route) error) error {
	l, err := k.h.LinkByName(r.Dev)
	if err != nil {
		return err
	}
	out := &netlink.Route{
		Dst: hostnet.IPNet(r.Dst), LinkIndex: l.Attrs().Index, Gw: r.Via.AsSlice(), Src: r.Src.AsSlice(),
		Priority: r.Metric, MTU: r.MTU, Protocol: hostnet.OverlayRoutes,
	}
	if r.OnLink {
		out.Flags = int(netlink.FLAG_ONLINK)
	}
	err = write(out)
	if errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("%w: a route to %s exists that skiff did not create: remove it, or choose another --cluster-cidr", err, r.Dst)
	}
	return err
}

func (f FDBEntry) entry(l netlink.Link) *netlink.Neigh {
	return &netlink.Neigh{
		LinkIndex: l.Attrs().Index, Family: unix.AF_BRIDGE, State: netlink.NUD_PERMANENT, Flags: netlink.NTF_SELF,
		HardwareAddr: f.MAC[:], IP: f.To.AsSlice(),
	}
}

func (n Neighbour) entry(l netlink.Link) *netlink.Neigh {
	return &netlink.Neigh{
		LinkIndex: l.Attrs().Index, Family: familyOf(n.Addr), State: netlink.NUD_PERMANENT,
		HardwareAddr: n.MAC[:], IP: n.Addr.AsSlice(),
	}
}

func familyOf(a netip.Addr) int {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}
