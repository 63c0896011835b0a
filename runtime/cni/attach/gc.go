package attach

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/host/hostnet"
)

// Attachment is a pod interface that Add has created.
type Attachment struct {
	ContainerID, IfName string
	IPs                 []netip.Addr
	// Bridge is the bridge's MAC, and MAC the pod's.
	Bridge, MAC net.HardwareAddr
}

// GC removes the links of pods on the bridge, except for those of the given attachments. It also
// removes pod links without a bridge, which an interrupted Add leaves behind. If another instance is
// creating one right now, its retry creates the link again. GC
// configures the remaining links like Add does, and returns their attachments.
func GC(bridge string, keep []Attachment) (there []Attachment, err error) {
	br, err := netlink.LinkByName(bridge)
	if isNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("find bridge %s: %w", bridge, err)
	}
	links, err := hostnet.Dump(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	wanted, ips := map[string]Attachment{}, map[netip.Addr]bool{}
	for _, k := range keep {
		wanted[HostLink(k.ContainerID, k.IfName)] = k
		for _, ip := range k.IPs {
			ips[ip] = true
		}
	}
	errs := []error{secureBridge(br)}
	for _, l := range links {
		a := l.Attrs()
		k, valid := wanted[a.Name]
		switch {
		case !strings.HasPrefix(a.Name, linkPrefix):
		case a.MasterIndex == br.Attrs().Index && valid && len(k.IPs) > 0:
			k.Bridge, k.MAC = br.Attrs().HardwareAddr, podMACBehind(l, k.IPs)
			errs = append(errs, securePort(l, br, k.MAC, k.IPs))
			there = append(there, k)
		case !valid && (a.MasterIndex == br.Attrs().Index || a.MasterIndex == 0 && l.Type() == "veth"):
			errs = append(errs, deleteLink(a.Name))
		}
	}
	return there, errors.Join(append(errs, removeNeighbours(bridge, func(a netip.Addr) bool { return !ips[a] }))...)
}

// podMACBehind returns the MAC of the pod behind a port. In earlier versions a pod's MAC was
// derived from its first address of either family. The bridge has learned which one if the pod has
// sent anything.
func podMACBehind(port netlink.Link, ips []netip.Addr) net.HardwareAddr {
	if len(ips) > 1 {
		entries, _ := hostnet.Dump(func() ([]netlink.Neigh, error) { return netlink.NeighList(port.Attrs().Index, unix.AF_BRIDGE) })
		for _, e := range entries {
			if slices.ContainsFunc(ips, func(ip netip.Addr) bool { return slices.Equal(macOf(ip), e.HardwareAddr) }) {
				return e.HardwareAddr
			}
		}
	}
	return PodMAC(ips)
}
