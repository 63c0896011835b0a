package overlay

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// TestAddressesOfNode checks that external addresses only count for a node without internal ones.
func TestAddressesOfNode(t *testing.T) {
	external, internal := corev1.NodeAddress{Type: corev1.NodeExternalIP, Address: "203.0.113.1"}, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: "10.0.0.1"}
	for want, addresses := range map[string][]corev1.NodeAddress{
		"[10.0.0.1]":    {external, internal},
		"[203.0.113.1]": {{Type: corev1.NodeHostName, Address: "192.0.2.1"}, external},
	} {
		if got := fmt.Sprint(nodeOf(&corev1.Node{Status: corev1.NodeStatus{Addresses: addresses}}).Addresses); got != want {
			t.Errorf("%v: got %s, want %s", addresses, got, want)
		}
	}
}
