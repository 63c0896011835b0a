package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/test/e2e/host"
)

// TestBackup restores a cluster from a backup after its only server has lost everything. The
// remaining node, the tokens and the clients continue as if it were the same cluster.
func TestBackup(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.join(t, c.lan, "two")
	first, two := c.node, c.further[0]
	manifests := filepath.Join(first.DataDir, "manifests")
	if err := os.MkdirAll(manifests, 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(manifests, "own.yaml"), "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: own, namespace: default}\n")
	first.Kubectl("create", "configmap", "kept", "--from-literal=at=first")
	token := strings.TrimSpace(first.Kubectl("create", "token", "default", "--duration=1h"))
	join, client := first.Token(), filepath.Join(first.Dir, "client")
	text, err := os.ReadFile(first.Kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	write(t, client, string(text))

	file, key := filepath.Join(first.Dir, "backup"), filepath.Join(first.Dir, "passphrase")
	if out := first.Skiff("backup", "save", file); !strings.HasPrefix(out, "Saved "+file+", ") {
		t.Errorf("output of save: %q", out)
	}
	write(t, key, first.Skiff("backup", "passphrase"))
	if out := first.Skiff("backup", "verify", file); !strings.Contains(out, "Made by server box") {
		t.Errorf("output of verify: %q", out)
	}
	first.Kubectl("delete", "configmap", "kept")
	seen := first.Kubectl("create", "configmap", "later", "-o", "jsonpath={.metadata.resourceVersion}")

	first.Stop()
	first.Skiff("uninstall", "--yes", "--delete-data")
	refused(t, first.Run("skiff", "backup", "restore", file), 1, `^skiff: backup restore: .*: unknown passphrase; pass --backup-passphrase-file$`)
	refused(t, first.Run("skiff", "backup", "restore", file, "--backup-passphrase-file", client), 1, `^skiff: backup restore: .*: wrong passphrase for this archive; pass the right one with --backup-passphrase-file$`)

	first.Skiff("backup", "restore", file, "--backup-passphrase-file", key)
	write(t, key, "of my own")
	first.Start("--backup-passphrase-file", key)
	if got := first.Skiff("backup", "passphrase"); got != "of my own\n" {
		t.Errorf("the passphrase is %q, not the configured one", got)
	}
	if first.Token() != join {
		t.Error("the join token has changed")
	}
	if got := first.Kubectl("get", "configmap", "kept", "own", "-o", "jsonpath={.items[*].metadata.name}"); got != "kept own" {
		t.Errorf("the config maps are %q", got)
	}
	if got := first.Kubectl("--kubeconfig", client, "auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"); got == "" {
		t.Error("the administrator's credentials are no longer valid")
	}
	if got := first.Kubectl("--token", token, "--kubeconfig", "/dev/null", "--server", first.URL(), "--insecure-skip-tls-verify", "auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"); got != "system:serviceaccount:default:default" {
		t.Errorf("a token from before the restore authenticates as %q", got)
	}
	if r := first.Run("kubectl", "get", "--raw", "/api/v1/configmaps?watch=1&resourceVersion="+seen); !strings.Contains(r.Stdout+r.Stderr, "too old resource version") && !strings.Contains(r.Stdout+r.Stderr, "410") {
		t.Errorf("a watch from a revision after the backup: %q%q", r.Stdout, r.Stderr)
	}
	first.Kubectl("wait", "--for=condition=Ready", "node/two", "node/box", "--timeout=60s")
	eventually(t, "the remaining node follows the restored cluster", func() error { return logged(two, "the API server is reachable again") })
	if out := first.Skiff("backup", "list"); strings.Count(out, "\n") != 1 {
		t.Errorf("a new server lists backups: %s", out)
	}
}

// TestBackupElsewhere restores a cluster on a box with another address, where the settings of the
// first one do not fit.
func TestBackupElsewhere(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	first, other, two := host.New(t, host.Config{Network: lan}), host.New(t, host.Config{Network: lan}), host.New(t, host.Config{Network: lan, NodeName: "two"})
	config, err := os.ReadFile(first.ConfigFile)
	if err != nil {
		t.Fatal(err)
	}
	write(t, first.ConfigFile, string(config)+"node-ip: "+first.Addr.String()+"\nadvertise-address: "+first.Addr.String()+"\n")
	first.Start()
	two.StartAgent(first)
	first.Kubectl("create", "configmap", "kept")
	file, key := filepath.Join(first.Dir, "backup"), filepath.Join(first.Dir, "passphrase")
	first.Skiff("backup", "save", file)
	write(t, key, first.Skiff("backup", "passphrase"))
	first.Stop()
	first.Skiff("uninstall", "--yes", "--delete-data")

	refused(t, other.Run("env", "SKIFF_NODE_IP="+first.Addr.String(), other.Binary, "server"), 1, `^skiff: SKIFF_NODE_IP: this box has no address `)
	if r := other.Run("env", "SKIFF_NODE_IP="+first.Addr.String(), other.Binary, "check"); r.Code != 1 || !strings.Contains(r.Stdout, "correct or omit SKIFF_NODE_IP") {
		t.Errorf("check with another box's address: code %d\n%s", r.Code, r.Stdout)
	}
	if err := os.Remove(other.ConfigFile); err != nil {
		t.Fatal(err)
	}
	out := other.Skiff("backup", "restore", file, "--backup-passphrase-file", key, "--data-dir", other.DataDir)
	for _, want := range []string{
		"node-ip: " + first.Addr.String() + " (this box does not have this address)",
		"advertise-address: " + first.Addr.String() + " (this box does not have this address)",
		"skiff images import FILE",
		"skiff install --server " + other.URL(),
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the output of restore lacks %q: %s", want, out)
		}
	}
	other.Start()
	other.Kubectl("get", "configmap", "kept")
	two.Stop()
	two.ResumeAgent("--server", other.URL())
	other.Kubectl("wait", "--for=condition=Ready", "node/two", "node/box", "--timeout=60s")
}

// TestStoreCommands inspects the store of a stopped server.
func TestStoreCommands(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	refused(t, h.Run("skiff", "store", "inspect"), 1, `^skiff: store inspect: .*in use by another process: stop it first.*$`)
	h.Kill()
	if out := h.Skiff("store", "check"); strings.Count(out, "ok ") != 4 {
		t.Errorf("output of check: %s", out)
	}
	if out := h.Skiff("store", "inspect"); !strings.Contains(out, "clusterroles.rbac.authorization.k8s.io") {
		t.Errorf("output of inspect: %s", out)
	}
	h.Start()
}
