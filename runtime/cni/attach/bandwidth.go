package attach

import (
	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
)

// Bandwidth is the capability "bandwidth" of CNI's conventions. The rates are in bits per second, as seen from the pod; 0 means
// no limit. Bursts are ignored, because runtimes set them to half a gigabyte, which would pass before the limit applies.
type Bandwidth struct {
	IngressRate uint64 `json:"ingressRate"`
	EgressRate  uint64 `json:"egressRate"`
}

// apply shapes each direction at the end of the link that sends. The usual way to shape the pod's packets on the node, a
// detour over an ifb link, would lead them past the filter against spoofing.
func (b Bandwidth) apply(host netlink.Link, pod ns.NetNS, ifName string) error {
	if err := shape(host, b.IngressRate); err != nil || b.EgressRate == 0 {
		return err
	}
	return pod.Do(func(ns.NetNS) error {
		link, err := netlink.LinkByName(ifName)
		if err != nil {
			return err
		}
		return shape(link, b.EgressRate)
	})
}

// shape limits what a link sends with a token bucket that holds 50 ms of traffic.
func shape(link netlink.Link, bitsPerSecond uint64) error {
	const maxRate, minQueue = 1e11, 64 << 10 // the sizes for higher rates would overflow
	if bitsPerSecond == 0 || bitsPerSecond > maxRate {
		return nil
	}
	// The bucket must hold whole packets, and the kernel lets it hold at most four seconds.
	minBurst := 2 * uint64(link.Attrs().MTU)
	rate := max(bitsPerSecond/8, minBurst/4)
	burst := uint32(max(rate/20, minBurst))
	return netlink.QdiscAdd(&netlink.Tbf{
		LinkIndex: link.Attrs().Index, Handle: netlink.MakeHandle(1, 0), Parent: netlink.HANDLE_ROOT,
		Rate: rate, Buffer: netlink.Xmittime(rate, burst), Limit: max(2*burst, 2*minQueue),
	})
}
