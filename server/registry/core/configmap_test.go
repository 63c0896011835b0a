package core_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/registry"
	"skiff/server/registry/core"
)

// TestImmutableWithoutData checks that an empty map, which is stored as a missing one, does not count as a change.
func TestImmutableWithoutData(t *testing.T) {
	w := newWorld(t, "10.96.0.0/12", core.Deps{})
	meta := metav1.ObjectMeta{Namespace: "default", Name: "x"}
	for plural, obj := range map[string]registry.Object{
		"configmaps": &corev1.ConfigMap{ObjectMeta: meta, Immutable: new(true), Data: map[string]string{}, BinaryData: map[string][]byte{}},
		"secrets":    &corev1.Secret{ObjectMeta: meta, Immutable: new(true), Type: corev1.SecretTypeOpaque, Data: map[string][]byte{}},
	} {
		w.mustCreate(plural, obj.DeepCopyObject().(registry.Object))
		obj.SetLabels(map[string]string{"a": "b"})
		if _, err := w.replace(plural, "", obj); err != nil {
			t.Errorf("%s: %v", plural, err)
		}
	}
}
