package addressrestriction

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
)

// TestPodsOutsideOfTheRange checks that a tenant cannot lead a Service to another's pod, wherever a pod network has put that.
func TestPodsOutsideOfTheRange(t *testing.T) {
	pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
	pod := &corev1.Pod{Namespace: "bank", Name: "db", Status: corev1.PodStatus{PodIPs: []corev1.PodIP{{IP: "10.0.1.7"}}}}
	if err := pods.Add(pod); err != nil {
		t.Fatal(err)
	}
	p := newPlugin(t)
	p.Pods, p.OtherPodNetwork = corelisters.NewPodLister(pods), true
	for namespace, allowed := range map[string]bool{"bank": true, "shop": false} {
		if err := p.checkTargets(namespace, "endpoints", []string{"10.0.1.7"}); (err == nil) != allowed {
			t.Errorf("%s: %v", namespace, err)
		}
	}
}
