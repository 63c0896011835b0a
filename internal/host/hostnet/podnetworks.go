package hostnet

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
)

// PodNetwork is the pod network of a skiff with another data directory. Its containers may still be
// running.
type PodNetwork struct {
	// Link is the bridge, Prefixes are the networks behind it.
	Link     string
	Prefixes []netip.Prefix
	// Pods is how many pods are attached.
	Pods int
}

// Overlaps returns the first of the pods' networks that overlaps one of the ranges.
func (n PodNetwork) Overlaps(ranges []netip.Prefix) (netip.Prefix, bool) {
	for _, p := range n.Prefixes {
		if slices.ContainsFunc(ranges, p.Overlaps) {
			return p, true
		}
	}
	return netip.Prefix{}, false
}

// OtherPodNetworks returns the networks of all bridges that Skiff has created, except for the one
// named own.
func OtherPodNetworks(own string) ([]PodNetwork, error) {
	links, err := Dump(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	var list []PodNetwork
	for _, l := range links {
		if l.Type() != "bridge" || !strings.HasPrefix(l.Attrs().Name, linkPrefix) || l.Attrs().Name == own {
			continue
		}
		n := PodNetwork{Link: l.Attrs().Name}
		for _, port := range links {
			if port.Attrs().MasterIndex == l.Attrs().Index {
				n.Pods++
			}
		}
		addrs, err := Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(l, netlink.FAMILY_ALL) })
		if err != nil {
			return nil, fmt.Errorf("list addresses of %s: %w", n.Link, err)
		}
		for _, a := range addrs {
			if p, ok := PrefixOf(a.IPNet); ok && !p.Addr().IsLinkLocalUnicast() {
				n.Prefixes = append(n.Prefixes, p)
			}
		}
		list = append(list, n)
	}
	return list, nil
}
