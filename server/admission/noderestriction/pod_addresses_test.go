package noderestriction

import (
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/server/admission"
)

// TestAddressesOfOtherPodNetwork checks which addresses the node "box" may report for its pods if blocks mean nothing.
func TestAddressesOfOtherPodNetwork(t *testing.T) {
	nodes := []*corev1.Node{
		{Name: "box", Spec: corev1.NodeSpec{PodCIDRs: []string{"10.42.1.0/24"}}},
		{
			Name: "bax", Spec: corev1.NodeSpec{PodCIDRs: []string{"10.42.2.0/24"}},
			Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Address: "192.0.2.2"}}},
		},
	}
	pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	for ip, status := range map[string]corev1.PodStatus{
		"10.42.2.1": {}, "10.42.1.1": {}, "10.0.0.1": {}, "10.0.0.2": {Phase: corev1.PodSucceeded},
		"10.0.0.3": {Conditions: []corev1.PodCondition{{Type: corev1.PodReadyToStartContainers, Status: corev1.ConditionFalse}}},
	} {
		status.PodIPs = []corev1.PodIP{{IP: ip}}
		if err := pods.Add(&corev1.Pod{Name: ip, Spec: corev1.PodSpec{NodeName: "bax"}, Status: status}); err != nil {
			t.Fatal(err)
		}
	}
	p := New(Deps{Pods: corelisters.NewPodLister(pods), OtherPodNetwork: true})
	for ip, allowed := range map[string]bool{
		"10.42.2.9": true, "10.42.1.1": true, "10.0.0.2": true, "10.0.0.3": true, "10.0.0.9": true,
		"10.42.2.1": false, "10.0.0.1": false, "192.0.2.2": false, "169.254.169.254": false,
	} {
		if err := p.checkPodAddress(write{Attributes: &admission.Attributes{}, node: "box"}, netip.MustParseAddr(ip), nodes); (err == nil) != allowed {
			t.Errorf("%s: %v", ip, err)
		}
	}
}
