package e2e

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

const monitorName = "container-monitor"

// killOneMonitorEach kills a random one of the two monitors of each process that still has both.
func killOneMonitorEach(h *host.Host) {
	pairs := map[string][]int{}
	for _, p := range h.Processes() {
		if p.Name == monitorName {
			pairs[p.Args] = append(pairs[p.Args], p.PID)
		}
	}
	for _, pids := range pairs {
		if len(pids) == 2 {
			_ = syscall.Kill(pids[rand.IntN(2)], syscall.SIGKILL) // it may have exited
		}
	}
}

// killHelpers kills random helpers until stop is closed, and returns how many of each program. It is a
// bounded load: it kills at most limit.
func killHelpers(h *host.Host, limit int, stop <-chan struct{}) map[string]int {
	killed := map[string]int{}
	for limit > 0 {
		select {
		case <-stop:
			return killed
		case <-time.After(10 * time.Millisecond):
		}
		for _, p := range h.Processes() {
			// Monitors live long, so they would be all that is ever hit.
			if slices.Contains([]string{"runc", "skiff-cni"}, p.Name) && rand.IntN(8) == 0 || p.Name == monitorName && rand.IntN(200) == 0 {
				if limit > 0 && syscall.Kill(p.PID, syscall.SIGKILL) == nil {
					killed[p.Name]++
					limit--
				}
			}
		}
	}
	return killed
}

// TestKilledHelpers kills runc, the CNI plugin and monitors in the middle of starts, stops and execs.
// A container that was running keeps running, and deleted pods leave nothing behind.
func TestKilledHelpers(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.ImportBox()
	manifest, err := filepath.Abs("testdata/killed.yaml")
	if err != nil {
		t.Fatal(err)
	}
	h.Kubectl("run", "bystander", "--image="+host.BoxImage, "--command", "--", "sleep", "86400")
	h.Kubectl("wait", "--for=condition=Ready", "pod/bystander", "--timeout=60s")
	before, total := containers(h, "run=bystander"), 0
	for round := range killRounds(t) {
		stop := make(chan struct{})
		var killer sync.WaitGroup
		var killed map[string]int
		killer.Go(func() { killed = killHelpers(h, 20, stop) })
		h.Kubectl("apply", "-f", manifest)
		for range 3 {
			h.Run("kubectl", "exec", "bystander", "--", "true") // may fail
		}
		h.Kubectl("delete", "pods", "-l", "app=churn", "--timeout=120s")
		close(stop)
		killer.Wait()
		t.Logf("round %d: killed %v", round, killed)
		total += len(killed)

		h.Kubectl("rollout", "status", "deployment/churn", "--timeout=120s")
		h.Kubectl("delete", "-f", manifest, "--cascade=foreground", "--timeout=120s")
		if after := containers(h, "run=bystander"); after != before {
			t.Fatalf("the bystander before:\n%safter round %d:\n%s", before, round, after)
		}
		h.Kubectl("exec", "bystander", "--", "true")
	}
	if total == 0 {
		t.Error("no helper was killed")
	}
	h.Kubectl("delete", "pod", "bystander", "--grace-period=1", "--timeout=120s")
	wantNothingHeld(t, h)
}
