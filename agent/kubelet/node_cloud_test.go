package kubelet

import (
	"fmt"
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// TestCloudMarks checks what a node tells the cloud controller manager. Its object has an annotation
// from an earlier run. test/conformance/cloud has the rest.
func TestCloudMarks(t *testing.T) {
	ips := []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")}
	for cloud, want := range map[CloudConfig]string{
		{}:                                  "false map[] false",
		{ProvidedIPs: true}:                 "false map[] false",
		{External: true}:                    "true map[] true",
		{External: true, ProvidedIPs: true}: "true map[alpha.kubernetes.io/provided-node-ip:10.0.0.1,fd00::1] true",
	} {
		m := &nodeStatusManager{cfg: Config{NodeIPs: ips, Cloud: cloud}}
		n := &corev1.Node{
			Annotations: map[string]string{providedIPAnnotation: "10.0.0.9"},
			Status:      corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeExternalIP, Address: "203.0.113.1"}}},
		}
		whenInitialized := m.cloudHasAddresses(n)
		m.taintForCloud(n)
		m.annotateForCloud(n)
		if got := fmt.Sprint(isUninitialized(n), n.Annotations, whenInitialized); got != want || m.cloudHasAddresses(n) {
			t.Errorf("%+v: got %s, want %s; the cloud has the addresses of a new node: %v", cloud, got, want, m.cloudHasAddresses(n))
		}
	}
}
