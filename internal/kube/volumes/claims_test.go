package volumes_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/volumes"
)

func TestUses(t *testing.T) {
	pod := &corev1.Pod{Namespace: "a", Name: "app", UID: "1"}
	pod.Spec.Volumes = []corev1.Volume{
		{Name: "none"},
		{Name: "data", PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}},
		{Name: "tmp", Ephemeral: &corev1.EphemeralVolumeSource{}},
	}
	owner := []metav1.OwnerReference{{UID: "1", Controller: new(true)}}
	for name, tc := range map[string]struct {
		claim metav1.ObjectMeta
		want  bool
	}{
		"by name":               {metav1.ObjectMeta{Namespace: "a", Name: "data"}, true},
		"in another namespace":  {metav1.ObjectMeta{Namespace: "b", Name: "data"}, false},
		"of another name":       {metav1.ObjectMeta{Namespace: "a", Name: "tmp"}, false},
		"ephemeral":             {metav1.ObjectMeta{Namespace: "a", Name: "app-tmp", OwnerReferences: owner}, true},
		"not made for this pod": {metav1.ObjectMeta{Namespace: "a", Name: "app-tmp"}, false},
	} {
		if got := volumes.Uses(pod, &corev1.PersistentVolumeClaim{ObjectMeta: tc.claim}); got != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
