package grant

import (
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	netutils "k8s.io/utils/net"
)

// Targets are the addresses that a tenant may list as endpoints. The ingress proxy and the nodes connect to endpoints
// from their own addresses, so those of others would get past network policies and source ranges (CVE-2021-25740).
type Targets struct {
	isReserved  func(netip.Addr) bool
	others, own map[netip.Addr]bool
}

// NewTargets returns those of a namespace with these pods. services are those of all namespaces. isReserved reports
// whether an address is in the ranges for pods, services or load balancers.
func NewTargets(namespace string, isReserved func(netip.Addr) bool, nodes []*corev1.Node, pods []*corev1.Pod, services []*corev1.Service) Targets {
	t := Targets{isReserved: isReserved, others: map[netip.Addr]bool{}, own: map[netip.Addr]bool{}}
	for _, n := range nodes {
		for _, a := range n.Status.Addresses {
			if a.Type != corev1.NodeHostName {
				t.others[parse(a.Address)] = true
			}
		}
	}
	for _, pod := range pods {
		for _, ip := range pod.Status.PodIPs {
			if HoldsAddresses(pod) {
				t.own[parse(ip.IP)] = true
			}
		}
	}
	for _, svc := range services {
		if svc.Namespace == namespace {
			for _, ip := range svc.Spec.ClusterIPs {
				t.own[parse(ip)] = true
			}
			continue
		}
		for _, ip := range svc.Spec.ExternalIPs {
			t.others[parse(ip)] = true
		}
		for i, entry := range svc.Status.LoadBalancer.Ingress {
			if !Withheld(&svc.Status.LoadBalancer.Ingress[i]) {
				t.others[parse(entry.IP)] = true
			}
		}
	}
	return t
}

// HoldsAddresses reports whether the addresses in a pod's status are still its own. Those of a pod that has ended
// go to the next one.
func HoldsAddresses(pod *corev1.Pod) bool {
	return pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed
}

// Check returns an error unless an endpoint may have an address. Nothing is forwarded to names.
func (t Targets) Check(address string) error {
	switch a := parse(address); {
	case !a.IsValid(), t.own[a], a.IsGlobalUnicast() && !t.others[a] && !t.isReserved(a):
		return nil
	}
	return fmt.Errorf("%s is neither the address of a pod or service in this namespace nor outside of the cluster", address)
}

// parse accepts the spellings that the API does. The result is invalid for any other text.
func parse(text string) netip.Addr {
	a, _ := netip.AddrFromSlice(netutils.ParseIPSloppy(text))
	return a.Unmap()
}
