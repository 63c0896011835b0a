package networkpolicyfeed

import (
	"math"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	netutils "k8s.io/utils/net"
	"k8s.io/utils/ptr"

	"skiff/internal/protocol/networkpolicy"
)

func convertNetworkPolicy(obj any) (networkpolicy.Object, bool) {
	np := obj.(*networkingv1.NetworkPolicy)
	p := &networkpolicy.Policy{
		Kind: "NetworkPolicy", Namespace: np.Namespace, Name: np.Name, UID: np.UID, Tier: networkpolicy.NetworkPolicyTier,
		Subject: networkpolicy.PodSelector{Namespace: np.Namespace, Pods: np.Spec.PodSelector},
	}
	if slices.Contains(np.Spec.PolicyTypes, networkingv1.PolicyTypeIngress) {
		p.Isolates[networkpolicy.Ingress] = true
		for _, r := range np.Spec.Ingress {
			p.Rules[networkpolicy.Ingress] = append(p.Rules[networkpolicy.Ingress], convertRule(np.Namespace, r.From, r.Ports))
		}
	}
	if slices.Contains(np.Spec.PolicyTypes, networkingv1.PolicyTypeEgress) {
		p.Isolates[networkpolicy.Egress] = true
		for _, r := range np.Spec.Egress {
			p.Rules[networkpolicy.Egress] = append(p.Rules[networkpolicy.Egress], convertRule(np.Namespace, r.To, r.Ports))
		}
	}
	return networkpolicy.Object{Policy: p}, true
}

func convertRule(namespace string, peers []networkingv1.NetworkPolicyPeer, ports []networkingv1.NetworkPolicyPort) networkpolicy.Rule {
	r := networkpolicy.Rule{Action: networkpolicy.Allow}
	for _, peer := range peers {
		r.Peers = append(r.Peers, convertPeer(namespace, peer))
	}
	for _, port := range ports {
		r.Ports = append(r.Ports, convertPort(port))
	}
	return r
}

func convertPeer(namespace string, peer networkingv1.NetworkPolicyPeer) networkpolicy.Peer {
	if block := peer.IPBlock; block != nil {
		p := networkpolicy.Peer{CIDR: parseCIDR(block.CIDR)}
		for _, except := range block.Except {
			p.Except = append(p.Except, parseCIDR(except))
		}
		return p
	}
	pods := &networkpolicy.PodSelector{Namespace: namespace, Pods: ptr.Deref(peer.PodSelector, metav1.LabelSelector{})}
	if peer.NamespaceSelector != nil {
		pods.Namespace, pods.Namespaces = "", *peer.NamespaceSelector
	}
	return networkpolicy.Peer{Pods: pods}
}

// parseCIDR accepts what the API has ever accepted, such as leading zeros. An invalid prefix matches nothing.
func parseCIDR(text string) netip.Prefix {
	_, network, err := netutils.ParseCIDRSloppy(text)
	if err != nil {
		return netip.Prefix{}
	}
	p, _ := netip.ParsePrefix(network.String())
	return p
}

func convertPort(port networkingv1.NetworkPolicyPort) networkpolicy.Port {
	p := networkpolicy.Port{Protocol: networkpolicy.Protocol(ptr.Deref(port.Protocol, corev1.ProtocolTCP))}
	switch {
	case port.Port == nil:
		p.Last = math.MaxUint16
	case port.Port.Type == intstr.String:
		p.Name = port.Port.StrVal
	default:
		p.First, p.Last = uint16(port.Port.IntVal), uint16(ptr.Deref(port.EndPort, port.Port.IntVal))
	}
	return p
}
