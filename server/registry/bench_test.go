package registry

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// storedPod returns an encoded pod with a typical number of labels and containers.
func storedPod(b *testing.B) []byte {
	pod := &corev1.Pod{
		Name: "web-7d4b9c6f5-x2x4k", Namespace: "shop", UID: "0c3f5f0e-7b6c-4a52-8a7e-5f3f1d0c9b11", Generation: 1,
		Labels:      map[string]string{"app.kubernetes.io/name": "web", "app.kubernetes.io/instance": "web", "pod-template-hash": "7d4b9c6f5"},
		Annotations: map[string]string{"prometheus.io/scrape": "true"},
		Spec:        corev1.PodSpec{NodeName: "box-3"},
	}
	for i := range 2 {
		pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: fmt.Sprint("c", i), Image: "registry.example.org/shop/web:1.2.3", Env: make([]corev1.EnvVar, 10)})
	}
	value, err := MarshalProtobuf(pod)
	if err != nil {
		b.Fatal(err)
	}
	return value
}

// These benchmarks measure the cost of a selector per object in a list or watch.

func BenchmarkLabelSelector(b *testing.B) {
	value := storedPod(b)
	selector, err := labels.Parse("app.kubernetes.io/name=web,pod-template-hash=7d4b9c6f5")
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		l, err := protoCodec{}.labels(value)
		if err != nil || !selector.Matches(l) {
			b.Fatal(err)
		}
	}
}

func BenchmarkFieldSelector(b *testing.B) {
	value := storedPod(b)
	paths, err := wirePaths(&corev1.Pod{}, []string{"spec.nodeName"})
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if paths["spec.nodeName"].read(value) != "box-3" {
			b.Fatal("read returned a wrong node name")
		}
	}
}
