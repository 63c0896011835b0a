package containerd_test

import (
	"bytes"
	"testing"

	"skiff/runtime/containerd"
)

func init() { steps["assumptions"] = stepAssumptions }

// TestAssumptions checks the assumptions in internals.go.
func TestAssumptions(t *testing.T) { newBox(t).step(t, "assumptions") }

func stepAssumptions(t *testing.T, b *box) {
	d := b.daemon(t)
	if _, err := d.ImportImages(testContext(t), bytes.NewReader(dockerArchive(t, "busybox:test")), nil); err != nil {
		t.Fatal(err)
	}
	p, withShim := b.runPod(t, d, b.podConfig("one")), b.runShimPod(t, d)
	pod := containerd.Pod{
		Sandbox: p.ID, Container: p.start(t, d, "main", nil, "sleep", "3600"), Image: busyboxImage,
		ShimSandbox: withShim.ID, ShimContainer: withShim.start(t, d, "main", nil, "sleep", "3600"),
	}
	for _, a := range containerd.Assumptions {
		if err := a.Check(testContext(t), d, pod); err != nil {
			t.Errorf("%s: %v\nlook at containerd's %s", a.What, err, a.Source)
		}
	}
	removePod(t, d, p.ID)
	removePod(t, d, withShim.ID)
}
