package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// killRounds returns the number of rounds in TestKilled: two, unless the environment sets it.
func killRounds(t *testing.T) int {
	v := os.Getenv("SKIFF_KILL_ROUNDS")
	if v == "" {
		return 2
	}
	n, err := strconv.Atoi(v)
	if err != nil {
		t.Fatalf("SKIFF_KILL_ROUNDS: %v", err)
	}
	return n
}

// TestKilled alternately kills agent and server at random times while pods are created, deleted and
// rolled out, together with a monitor of each container. Afterwards, all desired pods exist, and deleted
// ones have left nothing on the boxes.
func TestKilled(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.join(t, c.lan, "two")
	two := c.further[0]
	manifest, err := filepath.Abs("testdata/killed.yaml")
	if err != nil {
		t.Fatal(err)
	}
	c.node.Kubectl("apply", "-f", manifest)
	c.node.Kubectl("rollout", "status", "deployment/churn", "--timeout=60s")
	for round := range killRounds(t) {
		c.churn(round)
		moment := time.Duration(rand.Int64N(int64(3 * time.Second)))
		t.Logf("round %d: kill after %s", round, moment)
		<-time.After(moment)
		killOneMonitorEach(c.node)
		killOneMonitorEach(two)
		if round%2 == 0 {
			two.Kill()
			c.launch(two)
			two.AwaitReady()
		} else {
			c.node.Kill()
			c.node.Start("--tls-san", serverName)
		}
		c.settled(t)
		if t.Failed() {
			return
		}
	}
	c.node.Kubectl("delete", "-f", manifest)
	for _, h := range []*host.Host{c.node, two} {
		wantNothingHeld(t, h)
	}
}

// churn creates, deletes and replaces pods without waiting.
func (c *cluster) churn(round int) {
	single := func(i int) string { return fmt.Sprintf("single-%d-%d", round, i) }
	for i := range 4 {
		c.node.Kubectl("run", single(i), "--image="+host.BoxImage, "--command", "--", "sleep", "86400")
	}
	c.node.Kubectl("rollout", "restart", "deployment/churn")
	for i := range 4 {
		c.node.Kubectl("delete", "pod", single(i), "--grace-period=1", "--wait=false")
	}
}

// settled waits until the deployment is rolled out and no other pods exist, and checks the pods:
// none was started twice, each has its own address, and each box only has resources for these pods.
func (c *cluster) settled(t *testing.T) {
	t.Helper()
	c.node.Kubectl("wait", "--for=condition=Ready", "node", "--all", "--timeout=60s")
	c.node.Kubectl("rollout", "status", "deployment/churn", "--timeout=60s")
	eventually(t, "only four pods remain", func() error {
		if pods := c.node.Kubectl("get", "pods", "-o", "name"); strings.Count(pods, "\n") != 4 || strings.Contains(pods, "single") {
			return fmt.Errorf("%s", pods)
		}
		return nil
	})
	pods := c.node.Kubectl("get", "pods", "-o", `jsonpath={range .items[*]}{.status.podIP} {.spec.nodeName} {.metadata.name} {.status.containerStatuses[*].restartCount}{"\n"}{end}`)
	addresses, on := map[string]bool{}, map[string]int{}
	for line := range strings.Lines(pods) {
		f := strings.Fields(line)
		if addresses[f[0]] {
			t.Errorf("two pods have the same address:\n%s", pods)
		}
		// A container that was created but not started yet counts as restarted, like in upstream.
		for _, restarts := range f[3:] {
			if restarts != "0" && restarts != "1" {
				t.Errorf("a container was restarted repeatedly:\n%s", pods)
			}
		}
		addresses[f[0]] = true
		on[f[1]]++
		if got := c.node.Kubectl("exec", f[2], "-c", "box", "--", "sh", "-c", "ip -4 -o address show scope global; cat /scratch/tea"); strings.Count(got, "inet ") != 1 || !strings.Contains(got, "inet "+f[0]+"/") || !strings.HasSuffix(got, "\n2") {
			t.Errorf("pod %s, of address %s, has %q", f[2], f[0], got)
		}
	}
	for _, h := range append(c.further, c.node) {
		eventually(t, "nothing is left of deleted pods on "+h.NodeName, func() error { return holds(h, on[h.NodeName]) })
	}
}

// holds returns an error if a box does not have exactly the resources for a number of pods.
func holds(h *host.Host, pods int) error {
	counts, tasks, monitors := map[string]int{}, 0, 0
	for _, line := range h.HeldByPods() {
		switch {
		case strings.Contains(line, "/k8s.io/."):
			return fmt.Errorf("a container is partially deleted: %s", line)
		case strings.HasPrefix(line, "link "):
			counts["links"]++
		case strings.HasPrefix(line, filepath.Join(h.DataDir, "pods")+"/"):
			counts["directories"]++
		case strings.Contains(line, "/cni/"):
			counts["addresses"]++
		case strings.Contains(line, "/netns/") && strings.HasPrefix(line, "mount "):
			counts["network namespaces"]++
		case strings.Contains(line, "/exec/"), strings.HasPrefix(line, "process ") && !strings.Contains(line, monitorName):
			return fmt.Errorf("a helper is left: %s", line)
		case strings.HasPrefix(line, "process "):
			monitors++
		case strings.HasPrefix(line, "mount ") && strings.HasSuffix(line, "/ipc"):
			counts["IPC namespaces"]++
		case strings.Contains(line, "/tasks/") && !strings.HasPrefix(line, "mount "):
			tasks++
		}
	}
	// Each pod has a sandbox and two containers, with two monitors each unless they were killed.
	if tasks != 3*pods || monitors > 4*pods {
		return fmt.Errorf("%d tasks and %d monitors for %d pods:\n%s", tasks, monitors, pods, strings.Join(h.HeldByPods(), "\n"))
	}
	for what, n := range counts {
		if n != pods {
			return fmt.Errorf("%d %s for %d pods:\n%s", n, what, pods, strings.Join(h.HeldByPods(), "\n"))
		}
	}
	return nil
}
