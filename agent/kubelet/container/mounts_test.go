package container

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"sigs.k8s.io/yaml"

	"skiff/internal/protocol/containeroptions"
)

type applicationFolder struct{ noVolumes }

func (applicationFolder) Volume(*corev1.Pod, string) (Volume, error) {
	return Volume{Path: "/vol", Writable: `["data"]`}, nil
}

func TestPodsCannotWriteComposeFiles(t *testing.T) {
	const none, fill = `{}`, `{"fill":["/v"]}`
	for _, c := range []struct {
		mount, options string
		allowed        bool
	}{
		{"subPath: data", fill, true},
		{"subPath: data/below", none, true},
		{"readOnly: true", none, true},
		{"readOnly: false", none, false},
		{"subPath: .", none, false},
		{"subPath: compose.yaml", none, false},
		{"subPath: database", none, false},
		{"subPathExpr: $(FILE)", none, false},
		{"subPath: conf, readOnly: true", fill, false},
	} {
		pod := &corev1.Pod{Name: "p", Namespace: "ns", UID: "u1", Annotations: map[string]string{containeroptions.Prefix + "c": c.options}}
		spec := `{volumes: [{name: v, persistentVolumeClaim: {claimName: c}}],
  containers: [{name: c, env: [{name: FILE, value: .env}], volumeMounts: [{name: v, mountPath: /v, ` + c.mount + `}]}]}`
		if err := yaml.UnmarshalStrict([]byte(spec), &pod.Spec); err != nil {
			t.Fatal(err)
		}
		r := Request{Pod: pod, Container: &pod.Spec.Containers[0], Image: &runtimeapi.Image{Id: "sha256:1"}, Volumes: applicationFolder{}}
		if _, err := testNode(t).ContainerConfig(t.Context(), r); (err == nil) != c.allowed {
			t.Errorf("%s with %s: got %v", c.mount, c.options, err)
		}
	}
}
