package ingress

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/yaml"
)

func TestIsBalanced(t *testing.T) {
	nodes := []*corev1.Node{{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.1"}}}}}
	const onNodes = `conditions: [{type: skiff.io/NodeAddresses}]`
	for status, want := range map[string]bool{
		``: false,
		onNodes + `, loadBalancer: {ingress: [{ip: 192.0.2.1, ports: [{port: 8000, protocol: TCP}]}]}`:             true,
		onNodes + `, loadBalancer: {ingress: [{ip: 192.0.2.2, ports: [{port: 8000, protocol: TCP}]}]}`:             true,
		onNodes + `, loadBalancer: {ingress: [{ip: 192.0.2.1, ports: [{port: 8000, protocol: TCP, error: a/b}]}]}`: false,
		`conditions: [{type: skiff.io/NodeAddresses, message: "no node; it keeps the ports 53/UDP 8000/TCP"}]`:     true,
		`conditions: [{type: skiff.io/NodeAddresses, message: "no node; it keeps the ports 8000/UDP"}]`:            false,
		`conditions: [{type: skiff.io/PoolAddresses, message: "no pool; it keeps the ports 8000/TCP"}]`:            false,
		`loadBalancer: {ingress: [{ip: 192.0.2.1}]}`:                                                               true,
		`loadBalancer: {ingress: [{ip: 192.0.2.1, ipMode: Proxy}]}`:                                                false,
		`loadBalancer: {ingress: [{ip: 198.51.100.1}]}`:                                                            false,
	} {
		svc := &corev1.Service{}
		if err := yaml.UnmarshalStrict([]byte(`{metadata: {namespace: a, name: b}, spec: {type: LoadBalancer, ports: [{port: 8000, protocol: TCP}]}, status: {`+status+`}}`), svc); err != nil {
			t.Fatal(err)
		}
		r := &reconciler{objects: &objects{services: cache.NewSharedIndexInformer(&cache.ListWatch{}, svc, 0, nil)}}
		r.objects.finish()
		if err := r.objects.services.GetStore().Add(svc); err != nil {
			t.Fatal(err)
		}
		if got := r.isBalanced(nodes)(8000); got != want {
			t.Errorf("%s: got %t", status, got)
		}
	}
}
