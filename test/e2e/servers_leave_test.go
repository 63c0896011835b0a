package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// pair returns a server, another box in its network, and the flags with which boxes join as servers.
func pair(t *testing.T, flags ...string) (one, two *host.Host, lan *host.Network, join func(flags ...string) []string) {
	t.Helper()
	lan = host.NewNetwork(t)
	one, two = host.New(t, host.Config{Network: lan, NodeName: "one"}), host.New(t, host.Config{Network: lan, NodeName: "two"})
	one.Start(flags...)
	return one, two, lan, func(flags ...string) []string {
		token, _ := createToken(one, "--role", "server")
		return append([]string{"--server", one.URL(), "--token", token}, flags...)
	}
}

// awaitVotes waits until the cluster has a number of servers that vote.
func awaitVotes(t *testing.T, on *host.Host, count int) {
	t.Helper()
	eventually(t, fmt.Sprint(count, " servers vote"), func() error {
		if all := list(on); strings.Count(all, "voter")+strings.Count(all, "leader")+strings.Count(all, " witness ") != count {
			return errors.New(all)
		}
		return nil
	})
}

// TestUninstallServer uninstalls one of two servers, running and stopped: the other one continues. If
// there is no other way, the server can be removed by force, and the other one says how to continue.
func TestUninstallServer(t *testing.T) {
	t.Parallel()
	one, two, _, join := pair(t)
	before := two.State()
	for name, stop := range map[string]func(){"running": func() {}, "stopped": two.Stop, "killed": two.Kill} {
		two.Start(join()...)
		awaitVotes(t, one, 2)
		stop()
		if out := two.Skiff("uninstall", "--yes", "--delete-data"); !strings.HasPrefix(out, "removed "+two.DataDir+" (a server; the cluster continues with one) and everything") || strings.Count(out, "\n") != 1 {
			t.Errorf("%s: output of uninstall: %q", name, out)
		}
		if name == "running" {
			if err := two.Wait(); err != nil {
				t.Errorf("the stopped server: %v", err)
			}
		}
		if left := two.State().Minus(before); len(left) > 0 {
			t.Errorf("%s: left: %q", name, left)
		}
		one.Kubectl("create", "configmap", "without-"+name)
		if all := list(one); strings.Contains(all, "two") {
			t.Errorf("%s: the servers: %s", name, all)
		}
		if nodes := one.Kubectl("get", "nodes", "-o", "name"); nodes != "node/one\n" {
			t.Errorf("%s: the nodes: %q", name, nodes)
		}
		if tokens := one.Skiff("token", "list"); strings.Contains(tokens, "server two") {
			t.Errorf("%s: the tokens: %s", name, tokens)
		}
	}

	two.Start(join()...)
	awaitVotes(t, one, 2)
	one.Kill()
	refused(t, two.Run("skiff", "uninstall", "--yes"), 1,
		`^skiff: uninstall: this server cannot leave its cluster: no answer from one \(.*:6443\): .*connection refused; nothing was removed; start another server first or, if all others are lost for good, run .skiff uninstall --force., which removes the cluster$`)
	two.Kubectl("get", "nodes")
	if out := two.Skiff("uninstall", "--yes", "--force"); !strings.Contains(out, "(a server that could not leave its cluster)") || !strings.Contains(out, "they still count this one: run `skiff node remove two` on one of them") {
		t.Errorf("output of uninstall --force: %q", out)
	}
	if err := two.Wait(); err != nil {
		t.Errorf("the stopped server: %v", err)
	}
	one.Launch()
	eventually(t, "the other server says how to continue", func() error {
		if r := one.Run("kubectl", "create", "configmap", "x"); !strings.Contains(r.Stderr, "1 of 2 servers can be reached; start the others or, if they are lost for good, restart the remaining one with `skiff server --recover`") {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
	one.Kill()
	one.Start("--recover")
	one.Kubectl("create", "configmap", "x")
	if out := one.Skiff("uninstall", "--yes"); !strings.HasPrefix(out, "removed skiff from "+one.DataDir+" (a server, with its cluster), and everything") {
		t.Errorf("output of uninstall of the last server: %q", out)
	}
	if err := one.Wait(); err != nil {
		t.Errorf("the stopped server: %v", err)
	}
}

// TestLeaveRoles stops, removes and uninstalls servers of each role, and checks how the others show
// them.
func TestLeaveRoles(t *testing.T) {
	t.Parallel()
	one, two, lan, join := pair(t, "--disable-agent")
	small := host.New(t, host.Config{Network: lan, NodeName: "small"})
	two.Start(join("--disable-agent")...)
	small.Start(join("--witness")...)
	awaitVotes(t, one, 3)
	role := func(on *host.Host, name, want string) {
		t.Helper()
		eventually(t, name+" is a "+want, func() error {
			all := list(on)
			for line := range strings.Lines(all) {
				if strings.HasPrefix(line, name+" ") && strings.Contains(line, " "+want+" ") {
					return nil
				}
			}
			return errors.New(all)
		})
	}
	role(one, "small", "witness")
	small.Stop()
	role(two, "small", "witness")
	role(one, "small", "witness")
	one.Stop() // now there is no leader
	role(two, "small", "witness")
	one.Start("--disable-agent")

	// Neither has a node.
	if out := one.Skiff("node", "remove", "small"); out != "small is no longer a server of the cluster. If the box still exists, its volumes are still there: `skiff rejoin` on it brings it back as a server or an agent.\n" {
		t.Errorf("output of remove: %q", out)
	}
	refused(t, one.Run("skiff", "node", "remove", "one"), 1, `^skiff: node remove: server one cannot remove itself: run this command on another server$`)
	refused(t, one.Run("skiff", "node", "remove", "three"), 1, `^skiff: node remove: .*"three" not found$`)
	if out := small.Skiff("uninstall", "--yes"); !strings.Contains(out, "(a witness that no longer belongs to its cluster)") {
		t.Errorf("output of the removed witness's uninstall: %q", out)
	}

	small.Start(join("--witness")...)
	awaitVotes(t, one, 3)
	if out := small.Skiff("uninstall", "--yes"); !strings.Contains(out, "(a witness; the cluster continues with one, two)") {
		t.Errorf("output of the witness's uninstall: %q", out)
	}
	if err := small.Wait(); err != nil {
		t.Errorf("the stopped witness: %v", err)
	}
	small.Start(join("--witness")...)
	awaitVotes(t, one, 3)
	two.Skiff("uninstall", "--yes")
	if err := two.Wait(); err != nil {
		t.Errorf("the stopped server: %v", err)
	}
	one.Kubectl("create", "configmap", "x")
	if out := one.Skiff("uninstall", "--yes"); !strings.Contains(out, "(a server, with its cluster)") || !strings.Contains(out, "the witness small no longer has a cluster; on that box, run: skiff uninstall --force") {
		t.Errorf("output of the last server's uninstall: %q", out)
	}
	if err := one.Wait(); err != nil {
		t.Errorf("the stopped server: %v", err)
	}
}
