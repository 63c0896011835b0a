package e2e

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// The budgets in this file are counts that do not depend on the speed of the machine. docs/reference/footprint.md has
// what was measured. Raise one only for something that users need more than the life of their card.

// TestWritesOfPods holds pods to a budget of writes at the block device.
func TestWritesOfPods(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Card)
	h.Start()
	h.ImportBox()
	manifest := filepath.Join(h.Dir, "tenant.yaml")
	write(t, manifest, wearingNamespace)
	for _, tc := range []struct {
		what   string
		do     func(round int)
		budget host.DiskWrites
	}{
		{"the start of a pod", func(round int) {
			h.Kubectl("run", fmt.Sprint("pod-", round), "--image", host.BoxImage, "--", "sh", "-c", "trap exit TERM; sleep 1000 & wait")
			h.Kubectl("wait", "--for=condition=Ready", fmt.Sprint("pod/pod-", round), "--timeout=60s")
		}, host.DiskWrites{Bytes: 560 << 10, Flushes: 8}},
		{"the life of a namespace", func(int) {
			h.Kubectl("apply", "-f", manifest)
			h.Kubectl("wait", "-n", "tenant", "--for=condition=Complete", "job/job", "--timeout=60s")
			h.Kubectl("wait", "-n", "tenant", "--for=condition=Available", "deployment/web", "--timeout=60s")
			h.Kubectl("delete", "namespace", "tenant", "--timeout=60s")
		}, host.DiskWrites{Bytes: 1800 << 10, Flushes: 120}},
	} {
		// Other tests sync all file systems, and the kernel commits its journal every five seconds. Both only add writes.
		least := host.DiskWrites{Bytes: math.MaxInt64, Flushes: math.MaxInt64}
		for round := 0; round < 5 && (least.Bytes > tc.budget.Bytes || least.Flushes > tc.budget.Flushes); round++ {
			h.SyncDisk()
			before := h.DiskWrites()
			tc.do(round)
			flushes := h.DiskWrites().Since(before).Flushes
			h.SyncDisk()
			least = host.DiskWrites{Bytes: min(least.Bytes, h.DiskWrites().Since(before).Bytes), Flushes: min(least.Flushes, flushes)}
		}
		t.Logf("%s: %d KiB, %d flushes", tc.what, least.Bytes>>10, least.Flushes)
		if least.Bytes > tc.budget.Bytes || least.Flushes > tc.budget.Flushes {
			t.Errorf("%s may take %d KiB and %d flushes", tc.what, tc.budget.Bytes>>10, tc.budget.Flushes)
		}
	}
}

const wearingNamespace = `
apiVersion: v1
kind: Namespace
metadata: {name: tenant}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: tenant}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: tenant}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: batch/v1
kind: Job
metadata: {name: job, namespace: tenant}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: box, image: "skiff.test/box:v1", command: ["true"]}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: tenant}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
        - name: box
          image: skiff.test/box:v1
          command: [sh, -c, "trap exit TERM; sleep 1000 & wait"]
          volumeMounts: [{name: data, mountPath: /data}]
`

// TestWakeUps holds an idle server to a budget of wake-ups: the times that one of its threads has gone to sleep.
func TestWakeUps(t *testing.T) {
	t.Parallel()
	const budget, window = 2400, 20 * time.Second // the budget is for a minute
	h := host.New(t, host.Config{})
	h.Start()
	var rates []int
	for before := wakeUps(t, h.PID()); len(rates) < 6; { // the first window has the end of the start
		time.Sleep(window)
		now := wakeUps(t, h.PID())
		if rates, before = append(rates, (now-before)*int(time.Minute/window)), now; rates[len(rates)-1] <= budget {
			t.Logf("wake-ups per minute: %v", rates)
			return
		}
	}
	t.Errorf("wake-ups per minute: %v, the budget is %d", rates, budget)
}

func wakeUps(t *testing.T, pid int) (sum int) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid)) // the pattern is valid
	for _, path := range threads {
		status, _ := os.ReadFile(path) // the thread may have ended
		if found := regexp.MustCompile(`(?m)^voluntary_ctxt_switches:(.*)`).FindSubmatch(status); found != nil {
			sum += sure(strconv.Atoi(strings.TrimSpace(string(found[1]))))
		}
	}
	if sum == 0 {
		t.Fatalf("process %d has never slept", pid)
	}
	return sum
}
