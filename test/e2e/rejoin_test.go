package e2e

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/server/controllers/csrapproving"
	"skiff/test/container"
	"skiff/test/e2e/host"
)

// runDatabase runs a pod with a volume on a box, in a new namespace. undisturbed checks that the pod still
// runs for the first time, and that the server can reach it.
func runDatabase(t *testing.T, server, on *host.Host, namespace string) (undisturbed func(when string, server *host.Host)) {
	t.Helper()
	on.ImportBox()
	file := filepath.Join(on.Dir, "db.yaml")
	write(t, file, strings.Replace(statefulSet, "      containers:", "      nodeSelector: {kubernetes.io/hostname: "+on.NodeName+"}\n      containers:", 1))
	server.Kubectl("create", "namespace", namespace)
	server.Kubectl("-n", namespace, "apply", "-f", file)
	server.Kubectl("-n", namespace, "rollout", "status", "statefulset/db", "--timeout=90s")
	identities := func(server *host.Host) string {
		return server.Kubectl("-n", namespace, "get", "node/"+on.NodeName, "pod/db-0", "-o", "jsonpath={.items[*].metadata.uid} {.items[1].status.containerStatuses[0].containerID}")
	}
	before := identities(server)
	return func(when string, server *host.Host) {
		t.Helper()
		eventually(t, "the pod runs "+when, func() error {
			if r := server.Run("kubectl", "-n", namespace, "exec", "db-0", "--", "cat", "/data/log"); r.Stdout != "start\n" {
				return fmt.Errorf("its volume has %q %s", r.Stdout, r.Stderr)
			}
			return nil
		})
		if now := identities(server); now != before {
			t.Errorf("%s: node, pod and container are %s, were %s", when, now, before)
		}
	}
}

// joinAs returns the arguments of `skiff rejoin` for a role in the cluster of a server.
func joinAs(role string, server *host.Host) []string {
	token, _ := createToken(server, "--role", role)
	return []string{role, "--server", server.URL(), "--token", token}
}

// rejoinRunning runs `skiff rejoin` on a box whose server or agent runs, and leaves it stopped.
func rejoinRunning(t *testing.T, h *host.Host, args []string) string {
	t.Helper()
	out := h.Skiff(append([]string{"rejoin", "--no-start"}, args...)...)
	if err := h.Wait(); err != nil {
		t.Errorf("the stopped process: %v", err)
	}
	return out
}

func replacedStores(h *host.Host) []string {
	found, _ := filepath.Glob(filepath.Join(h.DataDir, "replaced", "*", "store"))
	return found
}

// TestChangeRole makes an agent a server and back, under a running pod.
func TestChangeRole(t *testing.T) {
	t.Parallel()
	one, two, _, _ := pair(t)
	two.StartAgent(one)
	undisturbed := runDatabase(t, one, two, "shop")
	refuse := func(h *host.Host, message string, args ...string) {
		t.Helper()
		refused(t, h.Run("skiff", append([]string{"rejoin"}, args...)...), 1, `^skiff: rejoin: .*`+message+`.*; nothing on this box was changed$`)
		if owner, err := datadir.OwnerOf(h.DataDir); err != nil || owner == nil || owner.PID != h.PID() {
			t.Fatalf("after the refusal, the directory is used by %v, %v", owner, err)
		}
	}
	roles := func(want string) {
		t.Helper()
		eventually(t, "the nodes of servers are "+want, func() error {
			if got := one.Kubectl("get", "nodes", "-l", "node-role.kubernetes.io/control-plane", "-o", "jsonpath={.items[*].metadata.name}"); got != want {
				return errors.New(got)
			}
			return nil
		})
	}

	refuse(two, "the token is for agents", "server", "--server", one.URL(), "--token", one.Token())
	refuse(two, "is not responding", "server", "--server", "https://"+one.Addr.String()+":1", "--token", one.Token())
	refuse(one, "last server", joinAs("agent", one)...)
	refuse(one, "one itself", joinAs("server", one)...)
	asNode := []string{"--kubeconfig", "/dev/null", "--server", one.URL(), "--insecure-skip-tls-verify", "--client-key", filepath.Join(two.DataDir, "agent/node.key"), "--client-certificate", filepath.Join(two.DataDir, "agent/client.crt")}
	if r := one.Run("kubectl", append(asNode, "create", "--raw", "/skiff/v1/members/one", "-f", "/dev/null")...); !strings.Contains(r.Stderr, "Forbidden") {
		t.Errorf("a node demotes a server: %s%s", r.Stdout, r.Stderr)
	}

	rejoinRunning(t, two, joinAs("server", one))
	two.Start()
	awaitVotes(t, one, 2)
	roles("one two")
	undisturbed("on a promoted agent", one)

	refuse(two, "rejects the token", "agent", "--server", one.URL(), "--token", revokedToken(t, one))
	refuse(two, "not a quorum", joinAs("server", one)...)
	awaitVotes(t, one, 2)

	// The founder has never had a node's key.
	ofFounder := runDatabase(t, one, one, "home")
	rejoinRunning(t, one, joinAs("agent", two))
	one.ResumeAgent()
	ofFounder("on a demoted server", two)
	if all := list(two); strings.Contains(all, "one") || len(replacedStores(one)) != 1 {
		t.Errorf("the servers: %s; kept: %q", all, replacedStores(one))
	}
	one.Stop()
	one.Rejoin(joinAs("server", two)...)
	awaitVotes(t, two, 2)

	// The power fails when two is about to leave. One has no majority without it.
	text, _ := createToken(one)
	token, err := pki.ParseToken(text)
	if err != nil {
		t.Fatal(err)
	}
	intent, err := json.Marshal(map[string]any{"Server": one.URL(), "Token": token})
	if err = errors.Join(err, os.Mkdir(filepath.Join(two.DataDir, datadir.ReplacingDir), 0o700)); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(two.DataDir, datadir.ReplacingDir, "intent.json"), string(intent))
	two.Kill()
	if r := two.Run("skiff", "server"); !strings.Contains(r.Stderr, "belongs to a skiff agent") {
		t.Fatalf("the start after an interrupted demotion: %s", r.Stderr)
	}
	two.ResumeAgent()
	roles("one")
	undisturbed("after an interrupted demotion", one)
	ofFounder("on a server again", one)
}

// TestRejoin brings a server back that has a damaged store, has missed new CAs, or was removed.
func TestRejoin(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	one, three := c.servers[0], c.servers[2]
	undisturbed := runDatabase(t, one, three, "shop")
	back := func() {
		t.Helper()
		c.leader(t, one)
		three.Rejoin(joinAs("server", one)...)
		c.awaitServers(t, one, allVote)
	}

	three.Kill()
	write(t, filepath.Join(three.DataDir, "store", "identity.json"), "damaged")
	refused(t, three.Run("skiff", "server"), 1, "run `skiff rejoin server` if the cluster has other servers")
	back()
	undisturbed("after a damaged store", one)

	three.Stop()
	c.leader(t, one)
	one.Skiff("certificate", "rotate-ca")
	for _, args := range [][]string{{"certificate", "rotate-ca", "--finish", "--force"}, {"token", "list"}} {
		eventually(t, "the server has installed the new CAs", func() error {
			if r := one.Run("skiff", args...); r.Code != 0 {
				return errors.New(r.Stderr)
			}
			return nil
		})
	}
	back()
	undisturbed("after new CAs", one)

	one.Skiff("node", "remove", "three")
	rejoinRunning(t, three, joinAs("server", one))
	three.Start()
	c.awaitServers(t, one, allVote)
	eventually(t, "the pod has its volume again", func() error {
		if r := one.Run("kubectl", "-n", "shop", "exec", "db-0", "--", "cat", "/data/log"); !strings.HasPrefix(r.Stdout, "start\n") {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
	if kept := replacedStores(three); len(kept) != 3 {
		t.Errorf("the replaced stores: %q", kept)
	}
}

// TestRestoreInPlace takes a running server back to a backup, and forth again.
func TestRestoreInPlace(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	undisturbed := runDatabase(t, h, h, "old")
	file := filepath.Join(h.Dir, "backup")
	h.Skiff("backup", "save", file)
	runDatabase(t, h, h, "new")

	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	write(t, file+".cut", string(whole[:len(whole)-1]))
	refused(t, h.Run("skiff", "backup", "restore", file+".cut"), 1, `^skiff: backup restore: .*; nothing on this box was changed$|^skiff: backup restore: .*: read the archive: `)
	h.Kubectl("get", "namespace", "new")

	restore := func(from string) string {
		t.Helper()
		out := h.Skiff("backup", "restore", from)
		if err := h.Wait(); err != nil {
			t.Errorf("the stopped server: %v", err)
		}
		h.Start()
		undisturbed("after a restore of "+from, h)
		return out
	}
	out := restore(file)
	back := regexp.MustCompile(`To go back to it: skiff backup restore (\S+)`).FindStringSubmatch(out)
	if back == nil || !strings.Contains(out, "  new/data-db-0 in ") || strings.Contains(out, "old/data-db-0") {
		t.Fatalf("output of restore: %s", out)
	}
	if r := h.Run("kubectl", "get", "namespace", "new"); r.Code == 0 {
		t.Error("the restored cluster has a newer namespace")
	}
	restore(back[1])
	eventually(t, "the newer pod has its volume", func() error {
		if r := h.Run("kubectl", "-n", "new", "exec", "db-0", "--", "cat", "/data/log"); !strings.HasPrefix(r.Stdout, "start\n") {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
}

// TestRestoreOneOfThree restores another server's backup while all servers run. The other two are a majority,
// and an agent has joined since.
func TestRestoreOneOfThree(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	one, two, three := c.servers[0], c.servers[1], c.servers[2]
	undisturbed := runDatabase(t, one, three, "shop")
	file := filepath.Join(one.Dir, "backup")
	one.Skiff("backup", "save", file)
	one.Kubectl("create", "configmap", "later")
	late := host.New(t, host.Config{Network: c.lan, NodeName: "late"})
	late.StartAgent(one)

	if out := two.Skiff("backup", "restore", file); !strings.Contains(out, "This box is the node two.") || !strings.Contains(out, "skiff rejoin server --server") {
		t.Errorf("output of restore: %s", out)
	}
	if err := two.Wait(); err != nil {
		t.Errorf("the stopped server: %v", err)
	}
	two.Start()
	for _, h := range []*host.Host{one, three} {
		eventually(t, h.NodeName+" stops taking writes", func() error {
			if r := h.Run("kubectl", "label", "namespace", "default", "--overwrite", "by="+rand.Text()); !strings.Contains(r.Stderr, "skiff rejoin server") {
				return errors.New(r.Stdout + r.Stderr)
			}
			return nil
		})
	}
	two.Kubectl("wait", "--for=create", "node/late", "--timeout=60s")
	two.Kubectl("-n", csrapproving.Namespace, "get", "configmap", csrapproving.RecordName("late")) // or it could not be revoked
	rejoinRunning(t, late, joinAs("agent", two))
	late.ResumeAgent()

	rejoinRunning(t, one, joinAs("agent", two))
	one.ResumeAgent()
	rejoinRunning(t, three, joinAs("server", two))
	three.Start()
	awaitVotes(t, two, 2)
	two.Kubectl("wait", "--for=condition=Ready", "node", "--all", "--timeout=60s")
	undisturbed("after a restore elsewhere", two)
	if r := three.Run("kubectl", "get", "configmap", "later"); !strings.Contains(r.Stderr, "NotFound") {
		t.Errorf("a change after the backup is back: %s%s", r.Stdout, r.Stderr)
	}
}

// TestRejoinInstalled changes the role of a service, once with a power cut before the service is replaced, and
// restores a backup under a service.
func TestRejoinInstalled(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	one, two := newInstallable(t, container.Systemd, lan), newInstallable(t, container.Systemd, lan)
	one.must(one.downloaded, "install", "--node-name", "one")
	join := func(command, role string, flags ...string) {
		t.Helper()
		token := strings.TrimSpace(one.must("skiff", "token", "create", "--role", role))
		two.must(two.downloaded, append([]string{command, role, "--server", one.host.URL(), "--token", token}, flags...)...)
	}
	service := func(want string) {
		t.Helper()
		if got := two.must("sh", "-c", "cd /etc/systemd/system; ls skiff*.service */skiff*.service"); got != "multi-user.target.wants/"+want+"\n"+want+"\n" {
			t.Errorf("the services: %q", got)
		}
		two.must("systemctl", "is-active", want)
		if text := two.must("cat", "/etc/skiff/config.yaml"); strings.Contains(text, "token") {
			t.Errorf("the configuration:\n%s", text)
		}
	}
	join("install", "agent", "--node-name", "two")
	join("rejoin", "server")
	service("skiff.service")
	two.must("skiff", "kubectl", "get", "node", "two")

	token := strings.TrimSpace(one.must("skiff", "token", "create"))
	two.must("sh", "-c", "systemctl stop skiff && mv /etc/skiff/install.json /root")
	two.must("skiff", "rejoin", "agent", "--no-start", "--server", one.host.URL(), "--token", token)
	two.must("mv", "/root/install.json", "/etc/skiff")
	two.Reboot()
	two.must("sh", "-c", "until systemctl is-active -q skiff; do sleep 0.1; done")
	two.must("skiff", "install")
	service("skiff-agent.service")

	one.must("skiff", "backup", "save", "/root/backup")
	one.must("skiff", "kubectl", "create", "configmap", "later")
	one.must("skiff", "backup", "restore", "/root/backup")
	if r := one.Run("skiff", "kubectl", "get", "configmap", "later"); !strings.Contains(r.Stderr, "NotFound") {
		t.Errorf("after the restore: %s%s", r.Stdout, r.Stderr)
	}
	two.must("skiff", "uninstall", "--yes")
	one.must("skiff", "uninstall", "--yes")
}

// TestOnlyServerLost gives an agent a cluster again after its only server is gone: from a backup, and a new one.
func TestOnlyServerLost(t *testing.T) {
	t.Parallel()
	one, two, lan, _ := pair(t)
	two.StartAgent(one)
	undisturbed := runDatabase(t, one, two, "shop")
	file, key := filepath.Join(one.Dir, "backup"), filepath.Join(one.Dir, "passphrase")
	one.Skiff("backup", "save", file)
	write(t, key, one.Skiff("backup", "passphrase"))
	one.Kill()
	two.Stop()
	two.Skiff("backup", "restore", file, "--backup-passphrase-file", key)
	two.Start()
	undisturbed("on a restored agent", two)

	other := host.New(t, host.Config{Network: lan, NodeName: "other"})
	other.Start()
	args := joinAs("agent", other)
	refused(t, two.Run("skiff", append([]string{"rejoin"}, args...)...), 1, `^skiff: rejoin: the token is for a different cluster .*add --force; nothing on this box was changed$`)
	rejoinRunning(t, two, append(args, "--force"))
	two.ResumeAgent()
	eventually(t, "the new cluster lists the volume", func() error {
		if all := other.Skiff("volume", "list"); !regexp.MustCompile(`shop/data-db-0 .* two +Orphaned`).MatchString(all) {
			return errors.New(all)
		}
		return nil
	})
}
