package noderestriction

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// maxPodAddresses is the most that a valid status has: podIP, hostIP, and two in each of podIPs and
// hostIPs. Each is compared with those of all nodes.
const maxPodAddresses = 6

// checkPodAddresses rejects new addresses in a pod's status that belong to others. Services, and the
// API server's proxy for pods, send traffic there. Upstream allows any address.
func (p *Plugin) checkPodAddresses(w write, old, pod *corev1.Pod) error {
	known := addressesIn(&old.Status)
	added := slices.DeleteFunc(addressesIn(&pod.Status), func(a string) bool { return slices.Contains(known, a) })
	switch {
	case len(added) == 0:
		return nil
	case len(added) > maxPodAddresses:
		return w.refuse("node %q reports %d addresses for a pod", w.node, len(added))
	}
	nodes, err := p.Nodes.List(labels.Everything())
	if err != nil {
		return err
	}
	for _, text := range added {
		a, err := netip.ParseAddr(text)
		if err != nil {
			return w.refuse("node %q reports an invalid address of a pod: %q", w.node, text)
		}
		if err := checkPodAddress(w, a.Unmap(), nodes); err != nil {
			return err
		}
	}
	return nil
}

func checkPodAddress(w write, a netip.Addr, nodes []*corev1.Node) error {
	other, own, assigned := "", false, false
	for _, n := range nodes {
		switch {
		case n.Name == w.node:
			own = hasAddress(n, a)
		case inPodCIDRs(n, a):
			other, assigned = n.Name, true
		case hasAddress(n, a) && !assigned:
			other = n.Name
		}
	}
	// Boxes behind different routers can have the same address. But the cluster assigns blocks, whatever a node reports.
	if own && !assigned {
		return nil // also the loopback address of a box without a network
	}
	if other != "" {
		return w.refuse("node %q cannot report the address %s for a pod, which belongs to node %q", w.node, a, other)
	}
	if !a.IsGlobalUnicast() {
		return w.refuse("node %q cannot report the address %s for a pod: it is not a unicast address that other nodes can reach", w.node, a)
	}
	return nil
}

// addressesIn returns all addresses in a pod's status.
func addressesIn(s *corev1.PodStatus) []string {
	list := []string{s.PodIP, s.HostIP}
	for _, ip := range s.PodIPs {
		list = append(list, ip.IP)
	}
	for _, ip := range s.HostIPs {
		list = append(list, ip.IP)
	}
	return slices.DeleteFunc(list, func(a string) bool { return a == "" })
}

func hasAddress(n *corev1.Node, a netip.Addr) bool {
	return slices.ContainsFunc(n.Status.Addresses, func(own corev1.NodeAddress) bool {
		ip, err := netip.ParseAddr(own.Address)
		return err == nil && ip.Unmap() == a
	})
}

func inPodCIDRs(n *corev1.Node, a netip.Addr) bool {
	return slices.ContainsFunc(n.Spec.PodCIDRs, func(text string) bool {
		cidr, err := netip.ParsePrefix(text)
		return err == nil && cidr.Contains(a)
	})
}
