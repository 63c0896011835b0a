package containerd

import (
	"maps"
	"testing"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/containerd/tasks"
)

// TestSanitizeSandbox checks that a pod cannot set the annotations and labels that the runtime interprets.
func TestSanitizeSandbox(t *testing.T) {
	for mode, want := range map[runtimeapi.NamespaceMode]map[string]string{
		runtimeapi.NamespaceMode_POD:       {"note": "y"},
		runtimeapi.NamespaceMode_CONTAINER: {"note": "y", tasks.NoProcessAnnotation: "true"},
	} {
		got := sanitizeSandbox(&runtimeapi.PodSandboxConfig{
			Annotations: map[string]string{tasks.NoProcessAnnotation: "x", "containerd.io/snapshot.ref": "x", "note": "y"},
			Labels:      map[string]string{"containerd.io/gc.ref.content": "x", "app": "db"},
			Linux: &runtimeapi.LinuxPodSandboxConfig{
				SecurityContext: &runtimeapi.LinuxSandboxSecurityContext{NamespaceOptions: &runtimeapi.NamespaceOption{Pid: mode}},
			},
		})
		if !maps.Equal(got.Annotations, want) || !maps.Equal(got.Labels, map[string]string{"app": "db"}) {
			t.Errorf("PID namespace %s: annotations %v, labels %v", mode, got.Annotations, got.Labels)
		}
	}
	if none := sanitizeSandbox(&runtimeapi.PodSandboxConfig{}); len(none.Annotations) > 0 {
		t.Errorf("annotations %v of a pod without any", none.Annotations)
	}
}
