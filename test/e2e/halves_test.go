package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// awaitSuperseded waits until a server refuses writes in favor of another, checks that it says so everywhere, and
// returns the name of the other half.
func awaitSuperseded(t *testing.T, h, by *host.Host) (half string) {
	t.Helper()
	rejoin := "`skiff rejoin server --server " + by.URL() + " --token TOKEN`"
	says := func(text string) bool {
		return strings.Contains(text, "this server refuses writes") && strings.Contains(text, rejoin)
	}
	eventually(t, h.NodeName+" refuses writes", func() error {
		if r := h.Run("kubectl", "create", "configmap", "refused"); r.Code == 0 || !says(r.Stderr) {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
	if !says(h.Log()) {
		t.Errorf("the log of %s does not say how to rejoin", h.NodeName)
	}
	status := h.Run("skiff", "status")
	if status.Code == 0 || !says(status.Stdout) {
		t.Fatalf("status of %s: code %d\n%s", h.NodeName, status.Code, status.Stdout)
	}
	return regexp.MustCompile(`--instead-of (\w+)`).FindStringSubmatch(status.Stdout)[1]
}

// TestRecoverTwoServers recovers one server, and then tries that with another one while the first runs.
func TestRecoverTwoServers(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "--disable-agent")
	p, q, r := c.servers[0], c.servers[1], c.servers[2]
	q.Kill()
	r.Kill()
	p.Stop()
	p.Start("--disable-agent", "--recover")
	refused(t, q.Run("skiff", "server", "--disable-agent", "--recover"), 1,
		`^skiff: recover: .*a second recovery would split the cluster: run .skiff rejoin server --server `+regexp.QuoteMeta(p.URL())+` .*$`)

	before := len(q.Log())
	q.Launch("--disable-agent")
	awaitSuperseded(t, q, p)
	if log := q.Log()[before:]; strings.Contains(log, "--recover`") {
		t.Errorf("the server that was left behind advises a recovery:\n%s", log)
	}
	p.Kubectl("create", "configmap", "x")

	// A server of another cluster at p's address fails the handshake, which is an answer too.
	p.Skiff("uninstall", "--yes")
	if err := p.Wait(); err != nil {
		t.Fatal(err)
	}
	p.Start("--disable-agent")
	q.Kill()
	refused(t, r.Run("skiff", "server", "--disable-agent", "--recover"), 1, `^skiff: recover: cannot tell whether server one is lost, .*certificate.*$`)
}

// TestHalvesMeet recovers a server that is cut off, while the others go on with an agent. When the network is back,
// they stop, and the agent moves. Then the administrator chooses their half after all.
func TestHalvesMeet(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	p, q, r := c.servers[0], c.servers[1], c.servers[2]
	agent := host.New(t, host.Config{Network: c.lan, NodeName: "agent"})
	agent.StartAgent(q)
	run := func(through, on *host.Host, pod string) {
		t.Helper()
		through.Kubectl("run", pod, "--image="+host.BoxImage, "--overrides", fmt.Sprintf(`{"spec":{"nodeName":%q}}`, on.NodeName), "--", "probe", "serve")
		through.Kubectl("wait", "--for=condition=Ready", "pod/"+pod, "--timeout=120s")
	}
	for _, h := range []*host.Host{r, agent} {
		h.ImportBox()
		run(p, h, "on-"+h.NodeName)
		p.Kubectl("exec", "on-"+h.NodeName, "--", "touch", "/tmp/kept")
	}
	keepsRunning := func(through *host.Host, pod string) {
		t.Helper()
		eventually(t, pod+" keeps running", func() error {
			if r := through.Run("kubectl", "exec", pod, "--", "ls", "/tmp/kept"); r.Code != 0 {
				return errors.New(r.Stderr)
			}
			return nil
		})
	}

	p.Stop()
	p.Unplug()
	p.Start("--recover", "--node-ip", p.Addr.String())
	q.Kubectl("create", "configmap", "apart")
	eventually(t, "the agent is no longer told of the first server", func() error {
		if servers := q.Kubectl("get", "configmap", "-n", "kube-system", "skiff-cluster", "-o", "jsonpath={.data.servers}"); strings.Contains(servers, p.URL()) {
			return errors.New(servers)
		}
		return nil
	})
	p.Plug()
	half := awaitSuperseded(t, q, p)
	awaitSuperseded(t, r, p)
	run(p, agent, "first")
	keepsRunning(p, "on-agent")

	// It stays stopped without the other half, with its data and pods.
	p.Unplug()
	r.Kill()
	r.Launch()
	awaitSuperseded(t, r, p)
	r.Kubectl("get", "configmap", "apart")
	keepsRunning(r, "on-three")
	p.Plug()

	q.Stop()
	q.Start("--recover", "--instead-of", half)
	awaitSuperseded(t, p, q)
	q.Kubectl("get", "configmap", "apart")
	run(q, agent, "second")
	keepsRunning(q, "on-agent")
	if out := p.Skiff("uninstall", "--yes"); !strings.Contains(out, "no longer belongs to its cluster") {
		t.Errorf("output of uninstall: %s", out)
	}
	if err := p.Wait(); err != nil {
		t.Errorf("the uninstalled server: %v", err)
	}
}

// TestRestoreBesideCluster restores a backup on another box while the cluster runs, as a trial would.
func TestRestoreBesideCluster(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	first, other := host.New(t, host.Config{Network: lan, NodeName: "box"}), host.New(t, host.Config{Network: lan, NodeName: "box"})
	first.Start("--disable-agent")
	file, key := filepath.Join(first.Dir, "backup"), filepath.Join(first.Dir, "passphrase")
	first.Skiff("backup", "save", file)
	write(t, key, first.Skiff("backup", "passphrase"))
	other.Skiff("backup", "restore", file, "--backup-passphrase-file", key)
	other.Launch("--disable-agent")
	half := awaitSuperseded(t, other, first)
	first.Kubectl("create", "configmap", "x")

	other.Stop()
	other.Start("--disable-agent", "--recover", "--instead-of", half)
	awaitSuperseded(t, first, other)
	other.Kubectl("create", "configmap", "x")
}
