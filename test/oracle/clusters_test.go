package oracle

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"sigs.k8s.io/yaml"

	"skiff/server/registry"
)

// scheduling is a request to upstream's program: a cluster, the pods that are Bound in it, and Pods
// that are scheduled independently of each other.
type scheduling struct {
	Namespaces []corev1.Namespace `json:",omitempty"`
	Services   []corev1.Service   `json:",omitempty"`
	Nodes      []corev1.Node      `json:",omitempty"`
	Bound      []corev1.Pod       `json:",omitempty"`
	Pods       []corev1.Pod       `json:",omitempty"`
}

// features has the features of nodes and pods, as JSON.
type features struct{ Nodes, Pods []json.RawMessage }

func readFeatures(t *testing.T) (f features) {
	b, err := os.ReadFile("testdata/clusters.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.UnmarshalStrict(b, &f); err != nil {
		t.Fatalf("testdata/clusters.yaml: %v", err)
	}
	return f
}

// cluster returns a random cluster, which only depends on the random numbers.
func (f features) cluster(t *testing.T, r *rand.Rand) scheduling {
	s := scheduling{
		Namespaces: []corev1.Namespace{namespace("default", nil), namespace("other", map[string]string{"team": "a"})},
		Services: []corev1.Service{{
			Name: "web", Namespace: "default",
			Spec: corev1.ServiceSpec{Selector: map[string]string{"app": "web"}},
		}},
	}
	for i := range 1 + r.IntN(12) {
		name := fmt.Sprint("n", i)
		s.Nodes = append(s.Nodes, some(t, r, f.Nodes, corev1.Node{
			Name: name, Labels: map[string]string{corev1.LabelHostname: name},
			Status: corev1.NodeStatus{Allocatable: corev1.ResourceList{
				corev1.ResourceCPU: resource.MustParse("4"), corev1.ResourceMemory: resource.MustParse("8Gi"), corev1.ResourcePods: resource.MustParse("110"),
			}},
		}))
	}
	for i := range r.IntN(20) {
		pod := f.pod(t, r, fmt.Sprint("bound", i))
		pod.Spec.NodeName = s.Nodes[r.IntN(len(s.Nodes))].Name
		s.Bound = append(s.Bound, pod)
	}
	for i := range 10 {
		s.Pods = append(s.Pods, f.pod(t, r, fmt.Sprint("pod", i)))
	}
	return s
}

func namespace(name string, labels map[string]string) corev1.Namespace {
	return corev1.Namespace{Name: name, Labels: labels}
}

// pod returns a pod with defaults, as the API server would store it.
func (f features) pod(t *testing.T, r *rand.Rand, name string) corev1.Pod {
	pod := some(t, r, f.Pods, corev1.Pod{
		Name: name, Namespace: "default", UID: types.UID(name),
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "example.com/app:1"}}},
	})
	var obj registry.Object = &pod
	podKind.Strategy.Default(obj)
	return pod
}

var podKind = kinds()["v1/Pod"]

// some returns the object with up to four of the features.
func some[T any](t *testing.T, r *rand.Rand, from []json.RawMessage, obj T) T {
	doc, err := json.Marshal(obj)
	if err != nil {
		t.Fatal(err)
	}
	for range r.IntN(5) {
		if doc, err = strategicpatch.StrategicMergePatch(doc, from[r.IntN(len(from))], obj); err != nil {
			t.Fatal(err)
		}
	}
	var made T
	if err := json.Unmarshal(doc, &made); err != nil {
		t.Fatal(err)
	}
	return made
}
