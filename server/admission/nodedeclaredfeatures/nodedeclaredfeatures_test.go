package nodedeclaredfeatures

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

func TestValidate(t *testing.T) {
	p := Plugin{GetNode: func(name string) (*corev1.Node, error) {
		node := &corev1.Node{Name: name}
		switch name {
		case "gone":
			return nil, apierrors.NewNotFound(corev1.Resource("nodes"), name)
		case "new":
			node.Status.DeclaredFeatures = []string{"InPlacePodLevelResourcesVerticalScaling"}
		}
		return node, nil
	}}
	pod := func(node, cpu string, generation int64) *corev1.Pod {
		return &corev1.Pod{Name: "web", Generation: generation, Spec: corev1.PodSpec{
			NodeName: node, Resources: &corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(cpu)}},
		}}
	}
	for name, tc := range map[string]struct{ node, cpu, want string }{
		"declared":     {"new", "2", ""},
		"not needed":   {"old", "1", ""},
		"not bound":    {"", "2", ""},
		"no node":      {"gone", "2", `node "gone" not found`},
		"not declared": {"old", "2", `pod update requires features InPlacePodLevelResourcesVerticalScaling which are not available on node "old"`},
	} {
		at.Check(t, name, p.Validate(t.Context(), at.Write(admission.Update, "pods/resize", pod(tc.node, tc.cpu, 2), pod(tc.node, "1", 1), at.Bob())), tc.want)
	}
}
