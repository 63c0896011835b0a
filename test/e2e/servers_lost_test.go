package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// TestMinority stops the majority of the servers: the remaining one answers reads with a warning,
// rejects writes, and its pods keep running. When the others are back, everything continues
// automatically.
func TestMinority(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	one := c.servers[0]
	one.ImportBox()
	one.Kubectl("run", "web", "--image="+host.BoxImage, "--overrides", `{"spec":{"nodeName":"one"}}`, "--", "probe", "serve")
	one.Kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=60s")
	for _, h := range c.servers[1:] {
		h.Unplug()
	}
	reads := func() error {
		r := one.Run("kubectl", "get", "pod", "web")
		if r.Code != 0 || !strings.Contains(r.Stderr, "Warning: the response may be out of date: no leader: 1 of 3 servers can be reached") {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	}
	eventually(t, "the server notices the change", reads)
	begin := time.Now()
	refused(t, one.Run("kubectl", "create", "configmap", "x"), 1, `(?s)1 of 3 servers can be reached`)
	t.Logf("rejected after %s", time.Since(begin).Round(time.Millisecond))
	time.Sleep(10 * time.Second) // time for a minority to do something wrong
	one.Kubectl("exec", "web", "--", "touch", "/tmp/kept")
	one.Kill()
	one.Launch()
	eventually(t, "a server that starts alone answers reads", reads)
	time.Sleep(5 * time.Second) // time to wrongly remove pods that it does not know
	eventually(t, "the pod keeps running", func() error {
		if r := one.Run("kubectl", "exec", "web", "--", "ls", "/tmp/kept"); r.Code != 0 {
			return errors.New(r.Stderr)
		}
		return nil
	})
	for _, h := range c.servers[1:] {
		h.Plug()
	}
	eventually(t, "writes continue", createsConfigMap(one, "y"))
	one.Kubectl("wait", "--for=condition=Ready", "node/one", "node/two", "node/three", "--timeout=60s")
}

// TestRecover continues with one server after the other two are lost permanently, and replaces
// these with new ones.
func TestRecover(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	one, two, three := c.servers[0], c.servers[1], c.servers[2]
	two.Kubectl("create", "configmap", "x")
	three.Stop()
	refused(t, three.Run("skiff", "server", "--recover"), 1, `^skiff: recover: server .* answers and follows .*: the cluster is not lost, start this server normally$`)
	one.Kill()
	two.Kill()
	three.Start("--recover")
	if err := logged(three, "this server is now the only member"); err != nil {
		t.Error(err)
	}
	three.Kubectl("get", "configmap", "x")
	three.Kubectl("create", "configmap", "y")

	// The old data of the others would form a separate cluster.
	two.Launch()
	eventually(t, "a server that was left behind says so", func() error { return logged(two, "this server refuses writes") })
	two.Kill()
	three.Kubectl("delete", "node", "one", "two") // otherwise their names are in use until they count as lost
	for _, h := range []*host.Host{one, two} {
		h.Skiff("uninstall", "--yes")
		token, _ := createToken(three, "--role", "server")
		h.Launch("--server", three.URL(), "--token", token)
	}
	one.AwaitReady()
	two.AwaitReady()
	c.awaitServers(t, three, allVote)
	one.Kubectl("get", "configmap", "x", "y")

	three.Stop()
	three.Start("--recover") // as if it had stayed in a unit file
	if err := logged(three, "recover: ignoring the flag, the cluster was already recovered"); err != nil {
		t.Error(err)
	}
	if all := list(one); strings.Count(all, "\n") != 4 {
		t.Errorf("the servers: %s", all)
	}
}

// TestWitness checks that two servers and a witness survive the loss of either server, with no more memory for the
// witness than the documentation asks for.
func TestWitness(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	one, two := host.New(t, host.Config{Network: lan, NodeName: "one"}), host.New(t, host.Config{Network: lan, NodeName: "two"})
	small := host.New(t, host.Config{Network: lan, NodeName: "small", Memory: 32 << 20})
	refused(t, small.Run("skiff", "server", "--witness"), 1, `^skiff: witness: a witness joins an existing cluster: set --server and --token, .*$`)
	one.Start()
	for _, h := range []*host.Host{two, small} {
		token, _ := createToken(one, "--role", "server")
		join := []string{"--server", one.URL(), "--token", token}
		if h == small {
			join = append(join, "--witness")
			h.Binary = uncachedCopy(t, h.Binary)
		}
		h.Start(join...)
	}
	c := &trio{servers: []*host.Host{one, two}}
	c.awaitServers(t, one, func(list string) bool {
		return strings.Count(list, "witness") == 1 && strings.Count(list, "voter") == 1
	})
	for i := range 4 {
		leader, others := c.leader(t, one)
		leader.Kill()
		name := fmt.Sprint("x-", i)
		eventually(t, "the other server accepts writes", createsConfigMap(others[0], name))
		leader.Start()
		leader.Kubectl("get", "configmap", name)
	}
	if got := one.Kubectl("get", "nodes", "-o", "jsonpath={.items[*].metadata.name}"); got != "one two" {
		t.Errorf("the nodes are %s", got)
	}
}
