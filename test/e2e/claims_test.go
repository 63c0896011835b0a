package e2e

import (
	"testing"

	"skiff/test/e2e/host"
)

// TestResourceClaims runs a DRA driver with one device, and two pods that claim it. The server is killed while the
// first one has it.
func TestResourceClaims(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{NodeName: "box"})
	h.Start()
	h.ImportBox()
	importProgram(t, h, "dradriver")
	applyFile(t, h, "testdata/claims/driver.yaml")
	applyFile(t, h, "testdata/claims/pod.yaml", "NAME", "first")
	hasDevice := func(pod string) {
		t.Helper()
		h.Kubectl("wait", "--for=condition=Ready", "pod/"+pod, "--timeout=90s")
		h.Kubectl("wait", "--for=jsonpath={.status.containerStatuses[0].allocatedResourcesStatus[0].resources[0].health}=Healthy", "pod/"+pod, "--timeout=60s")
		if got := h.Kubectl("exec", pod, "-c", "main", "--", "sh", "-c", "test -c /dev/given && true >/dev/given && cat /claim"); got != pod {
			t.Errorf("%s has the device of the claim %q", pod, got)
		}
	}
	hasDevice("first")
	if r := h.Run("kubectl", "exec", "first", "-c", "other", "--", "sh", "-c", "mknod /dev/given c 1 11 && true >/dev/given"); r.Code == 0 {
		t.Error("another container can open the device")
	}

	applyFile(t, h, "testdata/claims/pod.yaml", "NAME", "second")
	h.Kill()
	h.Start()
	h.Kubectl("delete", "pod", "first")
	hasDevice("second")
	h.Kubectl("delete", "pod", "second")
	if got, want := h.Kubectl("logs", "driver"), "prepared first\nunprepared first\nprepared second\nunprepared second\n"; got != want {
		t.Errorf("the driver has logged %q, want %q", got, want)
	}
}
