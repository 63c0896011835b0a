package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/test/e2e/host"
)

// TestPowerCut cuts the power of a running box: running pods are restarted, finished ones are not,
// and volumes contain the data that was written.
func TestPowerCut(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.ImportBox()
	manifest := filepath.Join(h.Dir, "pods.yaml")
	write(t, manifest, powerCutPods)
	h.Kubectl("apply", "-f", manifest)
	h.Kubectl("expose", "pod", "web", "--port=80", "--target-port=8080")
	h.Kubectl("wait", "--for=condition=Ready", "pod/web", "pod/once", "--timeout=60s")
	h.Kubectl("wait", "--for=condition=Complete", "job/done", "--timeout=60s")
	h.Kubectl("exec", "web", "--", "sh", "-c", "echo kept >/data/file; sync")
	h.Kubectl("run", "gone", "--image", host.BoxImage, "--restart=Never", "--", "true")
	h.Kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/gone", "--timeout=60s")
	h.Kubectl("delete", "pod", "gone")
	lease := func(holder string) host.Result {
		write(t, manifest, fmt.Sprintf(`{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: lock},
			spec: {holderIdentity: %s, leaseDurationSeconds: 600, renewTime: %q}}`, holder, time.Now().Add(-601*time.Second).Format(metav1.RFC3339Micro)))
		return h.Run("kubectl", "apply", "-f", manifest)
	}
	lease("first")

	h.PowerCut()
	h.Start()
	if r := lease("second"); !strings.Contains(r.Stderr, "first may have renewed the lease just before the server lost power") {
		t.Errorf("taking a lease whose renewal may be lost: %+v", r)
	}
	h.Kubectl("wait", "--for=jsonpath={.status.containerStatuses[0].restartCount}=1", "pod/web", "--timeout=60s")
	h.Kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=60s")
	if got := h.Kubectl("exec", "web", "--", "cat", "/data/file"); got != "kept\n" {
		t.Errorf("the pod's directory contains %q", got)
	}
	askFromPod(t, h, h.Kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIP}")+":80")
	h.Kubectl("wait", "--for=jsonpath={.status.phase}=Failed", "pod/once", "--timeout=60s")
	if got := h.Kubectl("get", "job", "done", "-o", "jsonpath={.status.succeeded} {.status.failed}"); got != "1 " {
		t.Errorf("the number of succeeded and failed pods of a finished job is now %q", got)
	}
	h.Kubectl("delete", "pod", "web", "once", "--timeout=60s")
	h.Kubectl("delete", "job", "done", "--cascade=foreground", "--timeout=60s")
	eventually(t, "no writable layers, not even those that the power cut has left", func() error {
		// The images have a layer each.
		if layers, _ := filepath.Glob(h.DataDir + "/containerd/*.overlayfs/snapshots/*"); len(layers) != 2 {
			return fmt.Errorf("there are %q", layers)
		}
		return nil
	})
}

// TestPowerCutAfterStart cuts the power before the file system has committed the start of a container that must only run once.
func TestPowerCutAfterStart(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Card)
	h.Start()
	h.ImportBox()
	for round := range 3 { // the kernel commits every five seconds, and for each sync of another test
		pod, runs := fmt.Sprint("once-", round), t.TempDir()
		h.Kubectl("run", pod, "--image", host.BoxImage, "--restart=Never", "--overrides", fmt.Sprintf(`{"spec": {
			"volumes": [{"name": "runs", "hostPath": {"path": %q}}],
			"containers": [{"name": "box", "image": %q, "command": ["sh", "-c", "mktemp -p /runs; sleep 1000"],
				"volumeMounts": [{"name": "runs", "mountPath": "/runs"}]}]}}`, runs, host.BoxImage))
		h.Kubectl("wait", "--for=condition=Ready", "pod/"+pod, "--timeout=60s")
		h.PowerCutWithCache()
		h.Start()
		eventually(t, "the end of the pod", func() error {
			if files, _ := filepath.Glob(runs + "/*"); len(files) > 1 {
				t.Fatalf("%s has run %d times", pod, len(files))
			}
			if got := h.Kubectl("get", "pod", pod, "-o", "jsonpath={.status.phase} {.status.containerStatuses[0].restartCount}"); got != "Failed 0" {
				return fmt.Errorf("its phase and restart count are %q", got)
			}
			return nil
		})
	}
}

// TestPowerCutAfterExit cuts the power when the API knows of an exit that the runtime has not saved yet. Then the runtime
// loses all containers.
func TestPowerCutAfterExit(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Card)
	h.Start()
	h.ImportBox()
	h.Kubectl("run", "web", "--image", host.BoxImage, "--", "probe", "serve")
	h.Kubectl("run", "job", "--image", host.BoxImage, "--restart=Never", "--overrides", fmt.Sprintf(`{"spec": {
		"initContainers": [{"name": "sidecar", "image": %[1]q, "restartPolicy": "Always", "command": ["sleep", "1000"]}],
		"containers": [{"name": "job", "image": %[1]q, "command": ["sh", "-c", "echo logged; echo -n done >/dev/termination-log; sleep 1; sync"]}]}}`, host.BoxImage))
	const end = ".status.containerStatuses[0].state.terminated"
	check := func() {
		t.Helper()
		h.Kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/job", "--timeout=60s")
		if got := h.Kubectl("get", "pod", "job", "-o", "jsonpath={"+end+".exitCode} {"+end+".message}"); got != "0 done" {
			t.Errorf("the exit code and the message are %q", got)
		}
		if got := h.Kubectl("logs", "job", "-c", "job"); !strings.Contains(got, "logged") {
			t.Errorf("the log is %q", got)
		}
	}
	h.Kubectl("wait", "--for=jsonpath={"+end+".exitCode}=0", "pod/job", "--timeout=60s")
	h.PowerCutWithCache()
	h.Start()
	check()

	h.Kubectl("debug", "web", "-c", "debug", "--image", host.BoxImage, "--", "sleep", "1000")
	h.Kubectl("wait", "--for=jsonpath={.status.ephemeralContainerStatuses[0].state.running}", "pod/web", "--timeout=60s")
	h.PowerCut()
	layers, _ := filepath.Glob(h.DataDir + "/containerd/*.overlayfs/snapshots")
	if len(layers) != 1 || os.RemoveAll(layers[0]) != nil {
		t.Fatalf("cannot remove %q", layers)
	}
	h.Start()
	h.Kubectl("wait", "--for=jsonpath={.status.ephemeralContainerStatuses[0].state.terminated}", "pod/web", "--timeout=60s")
	h.Kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=60s")
	check()
}

const powerCutPods = `
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: data, emptyDir: {}}, {name: memory, emptyDir: {medium: Memory}}]
  containers:
    - name: box
      image: skiff.test/box:v1
      command: [probe, serve]
      volumeMounts: [{name: data, mountPath: /data}, {name: memory, mountPath: /memory}]
---
apiVersion: v1
kind: Pod
metadata: {name: once}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  containers:
    - {name: box, image: "skiff.test/box:v1", command: [sleep, "1000"]}
---
apiVersion: batch/v1
kind: Job
metadata: {name: done}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - {name: box, image: "skiff.test/box:v1", command: ["true"]}
`
