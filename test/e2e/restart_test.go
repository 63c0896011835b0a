package e2e

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// TestRestart stops and kills the server, and a monitor of each container: containers keep running,
// services keep responding, and the next server takes everything over unchanged.
func TestRestart(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.ImportBox()
	h.Kubectl("create", "deployment", "web", "--image="+host.BoxImage, "--replicas=2", "--", "probe", "serve")
	h.Kubectl("expose", "deployment", "web", "--port=80", "--target-port=8080")
	h.Kubectl("rollout", "status", "deployment/web", "--timeout=60s")
	address := h.Kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIP}") + ":80"

	for name, end := range map[string]func(){"SIGTERM": h.Stop, "SIGKILL": h.Kill} {
		t.Run(name, func(t *testing.T) {
			// One container exits while there is no server, the other keeps running.
			ends, stays := newMortal(t, h, "ends-"+strings.ToLower(name), "restartPolicy: Never"), newMortal(t, h, "stays-"+strings.ToLower(name), "restartPolicy: Never")
			before := containers(h, "app!=ends-"+strings.ToLower(name))
			end()
			killOneMonitorEach(h)
			ends.end(t, 7)
			askFromPod(t, h, address)
			h.Start()
			h.Kubectl("wait", "--for=jsonpath={.status.phase}=Failed", "pod/"+ends.name, "--timeout=60s")
			if got := h.Kubectl("get", "pod", ends.name, "-o", "jsonpath={.status.containerStatuses[0].state.terminated['exitCode','reason']}"); got != "7 Error" {
				t.Errorf("a container that ended with 7 while there was no server: %s", got)
			}
			if after := containers(h, "app!=ends-"+strings.ToLower(name)); after != before {
				t.Errorf("containers before the restart:\n%safter it:\n%s", before, after)
			}
			askFromPod(t, h, address)
			// Monitors that were taken over still report when containers exit.
			stays.end(t, 3)
			h.Kubectl("wait", "--for=jsonpath={.status.containerStatuses[0].state.terminated.exitCode}=3", "pod/"+stays.name, "--timeout=60s")
			h.Kubectl("delete", "pod", ends.name, stays.name)
			h.Kubectl("scale", "deployment/web", "--replicas=3")
			h.Kubectl("rollout", "status", "deployment/web", "--timeout=60s")
			h.Kubectl("scale", "deployment/web", "--replicas=2")
			h.Kubectl("wait", "--for=jsonpath={.status.replicas}=2", "deployment/web", "--timeout=60s")
		})
	}
}

// containers returns the containers of the pods that match a selector, one per line, with all
// properties that a restart of the server must not change.
func containers(h *host.Host, selector string) string {
	return h.Kubectl("get", "pods", "-l", selector, "--sort-by=.metadata.name", "-o", `jsonpath={range .items[*]}{.metadata.name} {.metadata.uid} {.status.podIP} `+
		`{range .status.containerStatuses[*]}{.containerID} {.restartCount} {.state}{end}{"\n"}{end}`)
}

// askFromPod sends a request to a service from a pod's network namespace, with a program of the
// box.
func askFromPod(t *testing.T, h *host.Host, address string) {
	t.Helper()
	if r := h.Run("busybox", "wget", "-q", "-O", "-", "http://"+address+"/"); r.Code != 0 || !strings.HasPrefix(r.Stdout, "web") {
		t.Errorf("the service responds with %q, %s", r.Stdout, r.Stderr)
	}
}

// mortal is a pod whose container the test can stop without any server: it keeps one
// pipe open while it runs, and reads its exit code from another.
type mortal struct {
	name  string
	dir   string
	alive *os.File
}

// newMortal creates such a pod through a host, with additional fields in its spec.
func newMortal(t *testing.T, h *host.Host, name string, fields ...string) *mortal {
	t.Helper()
	m := &mortal{name: name, dir: filepath.Join(h.Dir, name)}
	if err := os.Mkdir(m.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, pipe := range []string{"alive", "code"} {
		if err := syscall.Mkfifo(filepath.Join(m.dir, pipe), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	manifest := filepath.Join(h.Dir, name+".yaml")
	text := fmt.Sprintf(mortalPod, name, name, strings.Join(fields, "\n  "), host.BoxImage, m.dir)
	if err := os.WriteFile(manifest, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	h.Kubectl("apply", "-f", manifest)
	h.Kubectl("wait", "--for=condition=Ready", "pod/"+name, "--timeout=60s")
	m.await(t)
	return m
}

const mortalPod = `
apiVersion: v1
kind: Pod
metadata:
  name: %s
  labels: {app: %s}
spec:
  %s
  containers:
    - name: box
      image: %s
      command: [sh, -c, "exec 3>/pipes/alive; read code </pipes/code; exit $code"]
      volumeMounts: [{name: pipes, mountPath: /pipes}]
  volumes:
    - name: pipes
      hostPath: {path: %s}
`

// await waits until the pod's process runs.
func (m *mortal) await(t *testing.T) {
	t.Helper()
	opened := make(chan *os.File, 1)
	go func() {
		alive, err := os.Open(filepath.Join(m.dir, "alive")) // blocks until the process opens the pipe
		if err != nil {
			t.Error(err)
		}
		opened <- alive
	}()
	select {
	case m.alive = <-opened:
		t.Cleanup(func() { m.alive.Close() })
	case <-time.After(eventualTimeout):
		t.Fatalf("pod %s does not run", m.name)
	}
}

// end makes the pod's process exit, and waits for that.
func (m *mortal) end(t *testing.T, code int) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(m.dir, "code"), []byte(fmt.Sprintln(code)), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(m.alive); err != nil {
		t.Fatal(err)
	}
}
