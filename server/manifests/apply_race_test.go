package manifests

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
)

// TestApplyLosesRace lets another client create or delete the object between apply's read and its write.
func TestApplyLosesRace(t *testing.T) {
	it := &item{
		gvk: corev1.SchemeGroupVersion.WithKind("ConfigMap"), json: []byte(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"}}`),
		identity: identity{namespace: "shop", name: "a"}, resource: corev1.SchemeGroupVersion.WithResource("configmaps"), file: "a.yaml",
	}
	client := fake.NewSimpleDynamicClient(runtime.NewScheme())
	client.PrependReactor("create", "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
		if err := client.Tracker().Add(a.(clienttesting.CreateAction).GetObject()); err != nil {
			t.Error(err)
		}
		return false, nil, nil
	})
	if done, err := apply(t.Context(), client, it, metav1.PatchOptions{}); err != nil || done != unchanged {
		t.Errorf("created meanwhile: got %v, %v", done, err)
	}

	client.ReactionChain = client.ReactionChain[1:]
	client.PrependReactor("patch", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
		if err := client.Tracker().Delete(it.resource, "shop", "a"); err != nil {
			t.Error(err)
		}
		return false, nil, nil
	})
	it.file = "b.yaml"
	if done, err := apply(t.Context(), client, it, metav1.PatchOptions{}); err != nil || done != created {
		t.Errorf("deleted meanwhile: got %v, %v", done, err)
	}
}
