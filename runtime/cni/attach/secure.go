package attach

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
)

// Pods cannot influence where other pods' packets go:
//
//   - The bridge neither learns MACs nor floods, and the node does not resolve neighbours: both
//     have static entries.
//   - The node accepts no routes, addresses or redirects from the bridge.
//   - Package antispoof lets a port send only to the node. Pods reach each other through the node's
//     routes, like any other destination.
//   - Pods do not resolve neighbours either, see setNeighbours.
//
// Ports are not isolated on the bridge (IFLA_BRPORT_ISOLATED). If br_netfilter is loaded, for
// example for Docker, the kernel bridges packets that a service forwards to another pod of the
// node, and would drop them.

// securePort binds a bridge port to one pod.
func securePort(port, bridge netlink.Link, mac net.HardwareAddr, ips []netip.Addr) error {
	name := port.Attrs().Name
	// The node needs no address on the port.
	if err := setIPv6Sysctls(name, "disable_ipv6", "1"); err != nil {
		return err
	}
	if err := setFlags(port); err != nil {
		return fmt.Errorf("set %s up as a port of %s: %w", name, bridge.Attrs().Name, err)
	}
	forward := &netlink.Neigh{
		LinkIndex: port.Attrs().Index, Family: unix.AF_BRIDGE, Flags: netlink.NTF_MASTER, State: netlink.NUD_NOARP, HardwareAddr: mac,
	}
	if err := netlink.NeighSet(forward); err != nil {
		return fmt.Errorf("forward %s to %s: %w", mac, name, err)
	}
	for _, ip := range ips {
		neighbour := &netlink.Neigh{
			LinkIndex: bridge.Attrs().Index, Family: family(ip), State: netlink.NUD_PERMANENT, IP: ip.AsSlice(), HardwareAddr: mac,
		}
		if err := netlink.NeighSet(neighbour); err != nil {
			return fmt.Errorf("make %s a neighbour: %w", ip, err)
		}
	}
	return nil
}

// setFlags makes the bridge forward only the pod's own packets to a port. Hairpin mode allows a pod
// to reach itself through a service if br_netfilter is loaded.
func setFlags(port netlink.Link) error {
	req := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	msg := nl.NewIfInfomsg(unix.AF_BRIDGE)
	msg.Index = int32(port.Attrs().Index)
	req.AddData(msg)
	flags := nl.NewRtAttr(unix.IFLA_PROTINFO|unix.NLA_F_NESTED, nil)
	flags.AddRtAttr(nl.IFLA_BRPORT_MODE, []byte{1})
	for _, off := range []int{nl.IFLA_BRPORT_LEARNING, nl.IFLA_BRPORT_UNICAST_FLOOD, nl.IFLA_BRPORT_MCAST_FLOOD, nl.IFLA_BRPORT_BCAST_FLOOD} {
		flags.AddRtAttr(off, []byte{0})
	}
	req.AddData(flags)
	_, err := req.Execute(unix.NETLINK_ROUTE, 0)
	return err
}

// secureBridge makes the node ignore all announcements on the bridge. It disables IPv6 if the node
// has no IPv6 address there.
func secureBridge(br netlink.Link) error {
	addrs, err := hostnet.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(br, netlink.FAMILY_V6) })
	if err != nil {
		return fmt.Errorf("list addresses: %w", err)
	}
	v6 := false
	for _, a := range addrs {
		v6 = v6 || !a.IP.IsLinkLocalUnicast()
	}
	return ignoreAnnouncements(br.Attrs().Name, v6)
}

func ignoreAnnouncements(bridge string, v6 bool) error {
	off := "1"
	if v6 {
		off = "0"
	}
	return errors.Join(
		setSysctls("net/ipv4/conf/"+bridge+"/accept_redirects", "0", "net/ipv4/conf/"+bridge+"/rp_filter", "1"),
		setIPv6Sysctls(bridge, "accept_ra", "0", "autoconf", "0", "accept_redirects", "0", "disable_ipv6", off),
	)
}

// setIPv6Sysctls sets IPv6 sysctls of a link, given as pairs of name and value. It does nothing if
// the kernel has no IPv6.
func setIPv6Sysctls(link string, pairs ...string) error {
	dir := "net/ipv6/conf/" + link + "/"
	if _, err := os.Stat("/proc/sys/" + dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for i := 0; i+1 < len(pairs); i += 2 {
		if err := setSysctls(dir+pairs[i], pairs[i+1]); err != nil {
			return err
		}
	}
	return nil
}

// removeNeighbours removes the matching permanent neighbour entries of the bridge, so that packets
// to an address without a pod are rejected instead of lost.
func removeNeighbours(bridge string, match func(netip.Addr) bool) error {
	br, err := netlink.LinkByName(bridge)
	if isNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find bridge %s: %w", bridge, err)
	}
	list, err := hostnet.Dump(func() ([]netlink.Neigh, error) { return netlink.NeighList(br.Attrs().Index, netlink.FAMILY_ALL) })
	if err != nil {
		return fmt.Errorf("list neighbours of %s: %w", bridge, err)
	}
	var errs []error
	for _, n := range list {
		ip, ok := netip.AddrFromSlice(n.IP)
		if !ok || n.State&netlink.NUD_PERMANENT == 0 || !match(ip.Unmap()) {
			continue
		}
		if err := netlink.NeighDel(&n); err != nil && !errors.Is(err, unix.ENOENT) {
			errs = append(errs, fmt.Errorf("remove neighbour %s: %w", ip, err))
		}
	}
	return errors.Join(errs...)
}

func family(ip netip.Addr) int {
	if ip.Is4() {
		return netlink.FAMILY_V4
	}
	return netlink.FAMILY_V6
}
