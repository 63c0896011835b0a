package informers_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
)

func TestDeleted(t *testing.T) {
	pod := &corev1.Pod{}
	for name, obj := range map[string]any{"seen": pod, "missed": cache.DeletedFinalStateUnknown{Key: "a/b", Obj: pod}} {
		if got, ok := informers.Deleted[*corev1.Pod](obj); !ok || got != pod {
			t.Errorf("%s: got %v, %v", name, got, ok)
		}
		if _, ok := informers.Deleted[*corev1.Node](obj); ok {
			t.Errorf("%s: a pod is taken for a node", name)
		}
	}
	if _, ok := informers.Deleted[*corev1.Pod](cache.DeletedFinalStateUnknown{Key: "a/b"}); ok {
		t.Error("an unknown object counts as a pod")
	}
}
