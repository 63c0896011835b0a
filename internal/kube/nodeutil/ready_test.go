package nodeutil_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/kube/nodeutil"
)

func TestIsReady(t *testing.T) {
	n := &corev1.Node{}
	if nodeutil.IsReady(n) || nodeutil.ReadyCondition(n) != nil {
		t.Error("a node without conditions is ready")
	}
	for status, want := range map[corev1.ConditionStatus]bool{
		corev1.ConditionTrue: true, corev1.ConditionFalse: false, corev1.ConditionUnknown: false,
	} {
		n.Status.Conditions = []corev1.NodeCondition{
			{Type: corev1.NodeMemoryPressure, Status: corev1.ConditionTrue}, {Type: corev1.NodeReady, Status: status},
		}
		if nodeutil.IsReady(n) != want {
			t.Errorf("a node whose condition Ready is %s: %v, want %v", status, !want, want)
		}
	}
}
