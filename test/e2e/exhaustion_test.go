package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// pidLimit is a cgroup that limits the processes and threads of skiff and its helpers.
type pidLimit struct {
	t   *testing.T
	dir string
}

// limitPIDs moves the host's skiff into a new cgroup, without a limit so far.
func limitPIDs(t *testing.T, h *host.Host) *pidLimit {
	t.Helper()
	root := "/sys/fs/cgroup/pids"
	if _, err := os.Stat(root); err != nil {
		root = filepath.Dir(root)
	}
	l := &pidLimit{t, filepath.Join(root, h.Name+"-limit")}
	if err := os.Mkdir(l.dir, 0o755); err != nil {
		t.Skipf("needs a cgroup: %v", err)
	}
	t.Cleanup(func() {
		_ = os.WriteFile(filepath.Join(l.dir, "pids.max"), []byte("max"), 0)
		eventually(t, "the cgroup is removed", func() error {
			for pid := range strings.FieldsSeq(l.read("cgroup.procs")) {
				_ = os.WriteFile(filepath.Join(root, "cgroup.procs"), []byte(pid), 0) // it may have exited
			}
			return os.Remove(l.dir)
		})
	})
	if _, err := os.Stat(filepath.Join(l.dir, "pids.max")); err != nil {
		t.Skipf("needs the controller for process IDs: %v", err)
	}
	l.write("cgroup.procs", strconv.Itoa(h.PID()))
	return l
}

func (l *pidLimit) read(file string) string {
	data, err := os.ReadFile(filepath.Join(l.dir, file))
	if err != nil {
		l.t.Error(err)
	}
	return strings.TrimSpace(string(data))
}

func (l *pidLimit) write(file, value string) {
	if err := os.WriteFile(filepath.Join(l.dir, file), []byte(value), 0); err != nil {
		l.t.Error(err)
	}
}

// leave allows only n more processes or threads than there are.
func (l *pidLimit) leave(n int) {
	current, _ := strconv.Atoi(l.read("pids.current"))
	l.write("pids.max", strconv.Itoa(current+n))
}

// TestExhaustion starts pods while the box has hardly any process IDs left, so that starts fail at
// different steps, and a pod with too little memory for its start.
func TestExhaustion(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.ImportBox()
	h.Kubectl("run", "bystander", "--image="+host.BoxImage, "--command", "--", "sleep", "86400")
	h.Kubectl("run", "starved", "--image="+host.BoxImage, "--restart=Never", "--override-type=strategic",
		`--overrides={"spec":{"containers":[{"name":"starved","resources":{"limits":{"memory":"64Ki"}}}]}}`, "--command", "--", "sleep", "86400")
	h.Kubectl("wait", "--for=condition=Ready", "pod/bystander", "--timeout=60s")
	h.Kubectl("wait", "--for=jsonpath={.status.phase}=Failed", "pod/starved", "--timeout=60s")
	t.Log(h.Kubectl("get", "pod", "starved", "-o", "jsonpath={.status.containerStatuses[0].state.terminated['reason','message']}"))
	before := containers(h, "run=bystander")

	limit := limitPIDs(t, h)
	h.Kubectl("create", "deployment", "many", "--image="+host.BoxImage, "--replicas=6", "--", "probe", "serve")
	for spare := range 12 {
		limit.leave(spare)
		<-time.After(250 * time.Millisecond)
	}
	limit.write("pids.max", "max")
	if limit.read("pids.events") == "max 0" {
		t.Error("nothing was refused a process ID")
	}
	if syscall.Kill(h.PID(), 0) != nil { // no Go program survives if it cannot start a thread
		t.Log("skiff has exited, and is restarted as an init system would do")
		h.Kill()
		h.Start()
	}

	h.Kubectl("rollout", "status", "deployment/many", "--timeout=180s")
	if after := containers(h, "run=bystander"); after != before {
		t.Errorf("the bystander before:\n%safterwards:\n%s", before, after)
	}
	h.Kubectl("delete", "deployment/many", "pod/bystander", "pod/starved", "--cascade=foreground", "--grace-period=1", "--timeout=120s")
	wantNothingHeld(t, h)
}

func wantNothingHeld(t *testing.T, h *host.Host) {
	t.Helper()
	eventually(t, "nothing is left of pods on "+h.NodeName, func() error {
		if held := h.HeldByPods(); len(held) > 0 {
			return fmt.Errorf("%s", strings.Join(held, "\n"))
		}
		return nil
	})
}
