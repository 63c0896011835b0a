package networkpolicyfeed

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/ingressconfig"
	"skiff/internal/protocol/networkpolicy"
)

// TestIngressProxy upgrades the node of the proxy to a version in which that has its own source.
func TestIngressProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const key = "endpointslices/kube-system/skiff-ingress-ipv4"
		c := newCluster(t)
		node := &corev1.Node{Name: "one", Spec: corev1.NodeSpec{PodCIDRs: []string{"10.42.7.0/24"}}}
		c.must(c.Client.CoreV1().Nodes().Create(t.Context(), node, metav1.CreateOptions{}))
		for _, namespace := range []string{"kube-system", "shop"} {
			c.must(c.Client.DiscoveryV1().EndpointSlices(namespace).Create(t.Context(), &discoveryv1.EndpointSlice{
				Name: "skiff-ingress-ipv4", AddressType: discoveryv1.AddressTypeIPv4,
				Ports: []discoveryv1.EndpointPort{{Port: new(int32(443))}}, Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"192.0.2.7"}, NodeName: &node.Name}},
			}, metav1.CreateOptions{}))
		}
		has := func(want string) {
			t.Helper()
			var o networkpolicy.Object
			c.must(nil, json.Unmarshal(c.copy.Objects[key], &o))
			if got := fmt.Sprint(o.Pod.IPs, o.Pod.Listens, o.Pod.Ports[0].First); got != want {
				t.Errorf("the proxy has %s, want %s", got, want)
			}
		}
		c.addPolicy()
		c.expect(true, "dns "+key+" networkpolicies/shop/p nodes/one")
		has("[10.42.7.0 10.42.7.1] [192.0.2.7] 443")

		node.Annotations = map[string]string{ingressconfig.SourcesAnnotation: `{"ownProxySource": true}`}
		c.must(c.Client.CoreV1().Nodes().Update(t.Context(), node, metav1.UpdateOptions{}))
		c.expect(false, key)
		has("[10.42.7.1] [192.0.2.7] 443")
	})
}
