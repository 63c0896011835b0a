package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"skiff/test/e2e/host"
)

// TestStopAll stops pods by priority, with their hooks. Afterwards the same pods run, with their emptyDirs.
func TestStopAll(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.ImportBox()
	manifest := filepath.Join(h.Dir, "pods.yaml")
	write(t, manifest, fmt.Sprintf(talkingPod, "job", "restartPolicy: Never", h.Dir)+fmt.Sprintf(talkingPod, "critical", "priorityClassName: system-node-critical", h.Dir))
	h.Kubectl("apply", "-n", "kube-system", "-f", manifest)
	wait := func(what string) {
		h.Kubectl("wait", "-n", "kube-system", "--for="+what, "-f", manifest, "--timeout=60s")
	}
	wait("condition=Ready")
	for _, command := range [][]string{{"stop"}, {"stop", "--all"}} {
		h.Skiff(command...)
		if err := h.Wait(); err != nil {
			t.Fatal(err)
		}
		h.Start()
	}
	if got, want := contentOfFile(t, filepath.Join(h.Dir, "said")), "job hook\njob term\ncritical hook\ncritical term\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	wait("jsonpath={.status.containerStatuses[0].restartCount}=1")
	wait("condition=Ready")
	if got := h.Kubectl("exec", "-n", "kube-system", "job", "--", "cat", "/data/starts"); got != "start\nstart\n" {
		t.Errorf("the emptyDir has %q", got)
	}

	h.Stop()
	h.Skiff("stop", "--all")
	h.Start()
	wait("jsonpath={.status.containerStatuses[0].restartCount}=2")
	wait("condition=Ready")
}

const talkingPod = `---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s}
spec:
  %[2]s
  volumes: [{name: data, emptyDir: {}}, {name: host, hostPath: {path: %[3]s}}]
  containers:
    - name: box
      image: skiff.test/box:v1
      command: [sh, -c, "trap 'seq 50000; echo %[1]s term >>/host/said; exit 0' TERM; echo start >>/data/starts; touch /tmp/up; sleep 1000 & wait"]
      startupProbe: {exec: {command: [ls, /tmp/up]}, periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 60}
      lifecycle: {preStop: {exec: {command: [sh, -c, "echo %[1]s hook >>/host/said"]}}}
      volumeMounts: [{name: data, mountPath: /data}, {name: host, mountPath: /host}]
`
