package node

import (
	"path/filepath"
	"testing"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/cni"
	"skiff/runtime/cri/fake"
)

func TestStopDisconnected(t *testing.T) {
	rt := fake.New(fake.Options{})
	config := &runtimeapi.PodSandboxConfig{Metadata: &runtimeapi.PodSandboxMetadata{Name: "web", Namespace: "default", Uid: "u1"}}
	if _, err := rt.RunPodSandbox(t.Context(), &runtimeapi.RunPodSandboxRequest{Config: config}); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, step := range []struct {
		stateDir string
		ready    int
	}{{dir, 1}, {filepath.Join(dir, "removed"), 0}} {
		if err := stopDisconnected(t.Context(), rt, cni.Config{StateDir: step.stateDir}); err != nil {
			t.Fatal(err)
		}
		if ready, err := readySandboxes(t.Context(), rt, nil); err != nil || len(ready) != step.ready {
			t.Errorf("with %s, %d sandboxes are ready, want %d: %v", step.stateDir, len(ready), step.ready, err)
		}
	}
}
