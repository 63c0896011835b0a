package podspec

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// TestWarningsOfLongLists checks that equal elements of a list do not cause a warning for each pair
// of them: these would use gigabytes for a small pod.
func TestWarningsOfLongLists(t *testing.T) {
	const length = 2000
	files := slices.Repeat([]corev1.KeyToPath{{Key: "k", Path: "a"}}, length)
	for name, spec := range map[string]corev1.PodSpec{
		"ports": {Containers: []corev1.Container{{Ports: slices.Repeat([]corev1.ContainerPort{{ContainerPort: 1}}, length)}}},
		"files": {Volumes: []corev1.Volume{{ConfigMap: &corev1.ConfigMapVolumeSource{Items: files}}}},
		"files of a projected volume": {Volumes: []corev1.Volume{{Projected: &corev1.ProjectedVolumeSource{
			Sources: []corev1.VolumeProjection{{Secret: &corev1.SecretProjection{Items: files}}},
		}}}},
	} {
		if n := len(Warnings(&spec, nil, nil)); n == 0 || n > maxWarnings {
			t.Errorf("%d equal %s: %d warnings, want 1 to %d", length, name, n, maxWarnings)
		}
	}
}

func TestBandwidthWarning(t *testing.T) {
	for text, valid := range map[string]bool{"1k": true, "10M": true, "1P": true, "": false, "0": false, "-5M": false, "1e30": false, "1M; x": false, "1e-999999999": false} {
		for _, key := range []string{"kubernetes.io/ingress-bandwidth", "kubernetes.io/egress-bandwidth"} {
			var want []string
			if !valid {
				want = []string{"metadata.annotations[" + key + "]: must be a number of bits per second from 1k to 1P, such as 10M; the pod will not start"}
			}
			if got := Warnings(&corev1.PodSpec{}, map[string]string{key: text}, nil); !slices.Equal(got, want) {
				t.Errorf("%s=%s: %q", key, text, got)
			}
		}
	}
}
