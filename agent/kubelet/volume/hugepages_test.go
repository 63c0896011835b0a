package volume

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestHugepageSize(t *testing.T) {
	for _, c := range []struct{ medium, requests, want string }{
		{"HugePages", "2Mi", "2097152"},
		{"HugePages-1Gi", "2Mi 1Gi", "1073741824"},
		{"HugePages-2048Ki", "2Mi", "2097152"},
		{"HugePages", "2Mi 1Gi", "medium: HugePages can't be used if container requests multiple huge page sizes"},
		{"HugePages", "", "medium HugePages: hugePages storage requested, but there is no resource request for huge pages"},
		{"HugePages-1Gi", "2Mi", "medium HugePages-1Gi: hugePages storage requested, but there is no resource request for huge pages"},
	} {
		requests := corev1.ResourceList{}
		for size := range strings.FieldsSeq(c.requests) {
			requests[corev1.ResourceName("hugepages-"+size)] = resource.MustParse("1Gi")
		}
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Resources: corev1.ResourceRequirements{Requests: requests}}}}}
		got, err := hugepageSize(pod, corev1.StorageMedium(c.medium))
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s with %q: %s, want %s", c.medium, c.requests, got, c.want)
		}
	}
}
