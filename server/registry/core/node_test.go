package core_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/diff"

	"skiff/server/registry"
	"skiff/server/registry/core"
)

// TestOldNodeIsKept checks that validating webhooks can compare an update with the stored node (CVE-2021-25735).
func TestOldNodeIsKept(t *testing.T) {
	r := newWorld(t, "10.96.0.0/12", core.Deps{}).store("nodes").Resource()
	for name, strategy := range map[string]*registry.Strategy{"node": &r.Strategy, "status": r.Subresources[0].Update} {
		stored := &corev1.Node{Spec: corev1.NodeSpec{Unschedulable: true}, Status: corev1.NodeStatus{Phase: corev1.NodeRunning}}
		stored.Name, stored.Labels = "box", map[string]string{"trusted": "false"}
		old, sent := stored.DeepCopy(), &corev1.Node{Spec: corev1.NodeSpec{ProviderID: "x", Taints: []corev1.Taint{{Key: "a"}}}}
		sent.Name, sent.Labels = "box", map[string]string{"trusted": "true"}
		strategy.PrepareUpdate(t.Context(), sent, old)
		strategy.ValidateUpdate(t.Context(), sent, old)
		if !equality.Semantic.DeepEqual(old, stored) {
			t.Errorf("an update of the %s changes the old object:\n%s", name, diff.Diff(stored, old))
		}
	}
}
