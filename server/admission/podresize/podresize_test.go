package podresize

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

func TestValidate(t *testing.T) {
	list := func(cpu, memory string) corev1.ResourceList {
		return corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(cpu), corev1.ResourceMemory: resource.MustParse(memory)}
	}
	p := Plugin{GetNode: func(name string) (*corev1.Node, error) {
		if name == "gone" {
			return nil, apierrors.NewNotFound(corev1.Resource("nodes"), name)
		}
		return &corev1.Node{
			Name: name, Labels: map[string]string{corev1.LabelOSStable: name},
			Status: corev1.NodeStatus{Allocatable: list("2", "1Ki")},
		}, nil
	}}
	for name, tc := range map[string]struct {
		node, cpu, memory string
		generation        int64
		want              string
		cause             metav1.CauseType
	}{
		"all of the node": {"linux", "2", "1Ki", 2, "", ""},
		"not bound":       {"", "3", "1Ki", 2, "", ""},
		"no change":       {"linux", "3", "1Ki", 1, "", ""},
		"no node":         {"gone", "1", "1Ki", 2, `node "gone" not found`, ""},
		"windows":         {"windows", "1", "1Ki", 2, `pod resize is only supported on linux nodes, node "windows" is "windows"`, causeUnsupportedPlatform},
		"too large": {"linux", "3", "2Ki", 2,
			"node didn't have enough allocatable resources: cpu, requested: 3000, allocatable: 2000; memory, requested: 2048, allocatable: 1024", causeNodeCapacity},
	} {
		pod := &corev1.Pod{Name: "web", Generation: tc.generation, Spec: corev1.PodSpec{
			NodeName: tc.node, Containers: []corev1.Container{{Resources: corev1.ResourceRequirements{Requests: list(tc.cpu, tc.memory)}}},
		}}
		old := &corev1.Pod{Name: "web", Generation: 1}
		err := p.Validate(t.Context(), at.Write(admission.Update, "pods/resize", pod, old, at.Bob()))
		at.Check(t, name, err, tc.want)
		if tc.cause != "" && !apierrors.HasStatusCause(err, tc.cause) {
			t.Errorf("%s: the error lacks the cause %s", name, tc.cause)
		}
	}
}
