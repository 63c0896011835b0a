package overlay

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"skiff/internal/host/hostnet"
)

// kernelTables implements Kernel for the network namespace in which it was opened.
type kernelTables struct {
	link string
	h    *netlink.Handle
	// wg configures WireGuard links with the key private. It is nil until WireGuard is used.
	wg      device
	private wgtypes.Key
}

// openKernelTables opens the kernel's tables. link is the name of the overlay's link.
func openKernelTables(link string) (*kernelTables, error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket for links and routes: %w", err)
	}
	return &kernelTables{link: link, h: h}, nil
}

func (k *kernelTables) close() {
	k.h.Close()
	if k.wg != nil {
		_ = k.wg.Close() // nothing is buffered
	}
}

// EnableForwarding implements Kernel.
func (*kernelTables) EnableForwarding(family netip.Addr) error {
	return hostnet.EnableForwarding(family)
}

// Read implements Kernel.
func (k *kernelTables) Read() (State, Underlay, error) {
	links, err := k.links()
	if err != nil {
		return nil, Underlay{}, err
	}
	s, names, own := State{}, map[int]string{}, netlink.Link(nil)
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
		if k.isOverlayLink(l) {
			own = l
		}
	}
	if own != nil {
		if err := k.readLink(s, own); err != nil {
			return nil, Underlay{}, err
		}
	}
	routes, err := k.routes()
	if err != nil {
		return nil, Underlay{}, err
	}
	for i := range routes {
		if r, ok := routeOf(&routes[i], names); ok {
			s[r.Key()] = r
		}
	}
	u, err := k.underlay(links)
	return s, u, err
}

func (k *kernelTables) links() ([]netlink.Link, error) {
	links, err := hostnet.Dump(k.h.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	return links, nil
}

// routes returns the overlay's routes.
func (k *kernelTables) routes() ([]netlink.Route, error) {
	routes, err := hostnet.Dump(func() ([]netlink.Route, error) {
		filter := &netlink.Route{Protocol: hostnet.OverlayRoutes, Table: unix.RT_TABLE_MAIN}
		return k.h.RouteListFiltered(netlink.FAMILY_ALL, filter, netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	return routes, nil
}

func routeOf(r *netlink.Route, names map[int]string) (Route, bool) {
	dst, ok := hostnet.PrefixOf(r.Dst)
	out := Route{
		Dst: dst, Via: hostnet.AddrOf(r.Gw), Dev: names[r.LinkIndex], Src: hostnet.AddrOf(r.Src),
		OnLink: r.Flags&int(netlink.FLAG_ONLINK) != 0, Metric: r.Priority, MTU: r.MTU,
	}
	return out, ok
}

// readLink adds the overlay's link to s, with its addresses, neighbours, and FDB entries or peers.
func (k *kernelTables) readLink(s State, l netlink.Link) error {
	a := l.Attrs()
	s.put(Link{
		Name: a.Name, Type: l.Type(), Fixed: fixedOf(l), Source: sourceOf(l), MAC: toMAC(a.HardwareAddr), MTU: a.MTU, Up: a.Flags&net.FlagUp != 0,
		Hardened: hardened(a.Name),
	})
	addrs, err := hostnet.Dump(func() ([]netlink.Addr, error) { return k.h.AddrList(l, netlink.FAMILY_ALL) })
	if err != nil {
		return fmt.Errorf("list addresses of %s: %w", a.Name, err)
	}
	for _, addr := range addrs {
		if p, ok := hostnet.InterfaceAddrOf(addr.IPNet); ok && !p.Addr().IsLinkLocalUnicast() {
			s.put(Address{p})
		}
	}
	neighbours, err := hostnet.Dump(func() ([]netlink.Neigh, error) { return k.h.NeighList(a.Index, netlink.FAMILY_ALL) })
	if err != nil {
		return fmt.Errorf("list neighbours of %s: %w", a.Name, err)
	}
	for _, n := range neighbours {
		if addr := hostnet.AddrOf(n.IP); addr.IsValid() && n.State&netlink.NUD_PERMANENT != 0 {
			s.put(Neighbour{Addr: addr, MAC: toMAC(n.HardwareAddr)})
		}
	}
	if l.Type() == "wireguard" {
		return k.readDevice(s)
	}
	forwards, err := hostnet.Dump(func() ([]netlink.Neigh, error) { return k.h.NeighList(a.Index, unix.AF_BRIDGE) })
	if err != nil {
		return fmt.Errorf("list forwarding entries of %s: %w", a.Name, err)
	}
	for _, f := range forwards {
		if to := hostnet.AddrOf(f.IP); to.IsValid() {
			s.put(FDBEntry{MAC: toMAC(f.HardwareAddr), To: to})
		}
	}
	return nil
}

// isOverlayLink reports whether a link is the overlay's: the type must match as well as the name.
func (k *kernelTables) isOverlayLink(l netlink.Link) bool {
	return l.Attrs().Name == k.link && (l.Type() == "vxlan" || l.Type() == "wireguard")
}

// fixedOf describes the properties of a link that cannot be changed in place.
func fixedOf(l netlink.Link) string {
	v, ok := l.(*netlink.Vxlan)
	if !ok {
		return ""
	}
	text := vxlanFixed(sourceOf(l))
	if v.VxlanId != VNI || v.Port != Port {
		text = fmt.Sprintf("id %d port %d", v.VxlanId, v.Port)
	}
	for property, has := range map[string]bool{
		" learning": v.Learning, " external": v.FlowBased, " proxy": v.Proxy,
		" group": len(v.Group) > 0, " dev": v.VtepDevIndex != 0,
	} {
		if has {
			text += property // the order does not matter, because none of them is wanted
		}
	}
	return text
}

// sourceOf returns the source address of a vxlan link, invalid if it has none.
func sourceOf(l netlink.Link) netip.Addr {
	if v, ok := l.(*netlink.Vxlan); ok {
		return hostnet.AddrOf(v.SrcAddr)
	}
	return netip.Addr{}
}

// underlay returns the box's links that have addresses, except for loopback.
func (k *kernelTables) underlay(links []netlink.Link) (Underlay, error) {
	addrs, err := hostnet.Dump(func() ([]netlink.Addr, error) { return k.h.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return Underlay{}, fmt.Errorf("list addresses: %w", err)
	}
	prefixes := map[int][]netip.Prefix{}
	for _, a := range addrs {
		if p, ok := hostnet.InterfaceAddrOf(a.IPNet); ok && p.Addr().IsGlobalUnicast() {
			prefixes[a.LinkIndex] = append(prefixes[a.LinkIndex], p)
		}
	}
	var u Underlay
	for _, l := range links {
		a := l.Attrs()
		if k.isOverlayLink(l) {
			u.Overlay = a.Index
		} else if a.Flags&net.FlagLoopback == 0 && len(prefixes[a.Index]) > 0 {
			u.Links = append(u.Links, Uplink{a.Index, a.Name, a.MTU, a.Flags&net.FlagUp != 0, prefixes[a.Index]})
		}
	}
	u.Default, err = k.defaultLink()
	return u, err
}

// defaultLink returns the index of the link with the default route, 0 if there is none.
func (k *kernelTables) defaultLink() (int, error) {
	routes, err := hostnet.Dump(func() ([]netlink.Route, error) {
		return k.h.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_MAIN}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return 0, fmt.Errorf("list routes: %w", err)
	}
	best := netlink.Route{}
	for _, r := range routes {
		if (r.Dst == nil || r.Dst.IP.IsUnspecified()) && (best.LinkIndex == 0 || r.Priority < best.Priority) {
			best = r
		}
	}
	return best.LinkIndex, nil
}

func toMAC(hw net.HardwareAddr) (m MAC) {
	copy(m[:], hw)
	return m
}

func isGone(err error) bool {
	var notFound netlink.LinkNotFoundError
	return errors.As(err, &notFound) || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ENOENT) ||
		errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EADDRNOTAVAIL)
}
