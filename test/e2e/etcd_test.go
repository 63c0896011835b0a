package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skiff/store/etcd/etcdtest"
	"skiff/test/e2e/host"
)

// startEtcd runs etcd on a box of its own, and returns the flags for servers that use it.
func startEtcd(t *testing.T, lan *host.Network) []string {
	t.Helper()
	h := host.New(t, host.Config{Network: lan, NodeName: "etcd"})
	cert, key := etcdtest.Certificate(t, h.Addr.AsSlice())
	url := "https://" + h.Addr.String() + ":2379"
	cmd := h.Command(t.Context(), etcdtest.Program(t), "--data-dir", filepath.Join(h.Dir, "etcd"), "--listen-client-urls", url, "--advertise-client-urls", url,
		"--cert-file", cert, "--key-file", key, "--trusted-ca-file", cert, "--client-cert-auth")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context kills it
	return []string{"--datastore-endpoint", url, "--datastore-cafile", cert, "--datastore-certfile", cert, "--datastore-keyfile", key}
}

// TestEtcd moves a cluster to etcd, runs it there with three servers, rotates its CAs, and moves it back.
func TestEtcd(t *testing.T) {
	t.Parallel()
	c := newBoxes(t, host.Config{})
	one, two, three := c.servers[0], c.servers[1], c.servers[2]
	flags := append(startEtcd(t, c.lan), "--disable-agent")
	move := func(h *host.Host, flags ...string) {
		t.Helper()
		file, key := filepath.Join(h.Dir, "backup"), filepath.Join(h.Dir, "passphrase")
		h.Skiff("backup", "save", file)
		write(t, key, h.Skiff("backup", "passphrase"))
		h.Stop()
		h.Skiff("backup", "restore", file, "--backup-passphrase-file", key)
		h.Start(flags...)
	}
	hasSecret := func(h *host.Host, name string) {
		t.Helper()
		if got := h.Kubectl("get", "secret", name, "-o", "jsonpath={.data.a}"); got != "Yg==" {
			t.Errorf("secret %s on %s: %q", name, h.NodeName, got)
		}
	}

	one.Start("--disable-agent")
	one.Kubectl("create", "secret", "generic", "embedded", "--from-literal=a=b")
	move(one, flags...)
	for _, h := range c.servers[1:] {
		token, _ := createToken(one, "--role", "server")
		join := []string{"--server", one.URL(), "--token", token}
		refused(t, h.Run("skiff", slices.Concat([]string{"server", "--disable-agent"}, join)...), 1, `(?s).*datastore-endpoint: must be set, because the cluster keeps its state in etcd.*`)
		h.Start(slices.Concat(join, flags)...)
		hasSecret(h, "embedded")
	}
	c.awaitServers(t, three, func(list string) bool { return strings.Count(list, " now ") == 3 && strings.Count(list, "leader") == 1 })

	rejoinRunning(t, two, append(joinAs("server", one), flags...))
	two.Start(flags...)
	hasSecret(two, "embedded")

	x := extend(t, c)
	x.rotateCAs()
	x.check(c.servers...)
	two.Skiff("certificate", "replace-all")
	hasSecret(one, "embedded")

	// One server is enough, and it runs the controllers.
	two.Skiff("uninstall", "--yes")
	if err := two.Wait(); err != nil {
		t.Errorf("the uninstalled server: %v", err)
	}
	one.Kill()
	three.Kubectl("create", "namespace", "later")
	three.Kubectl("wait", "--for=create", "--namespace=later", "serviceaccount/default", "--timeout=120s")
	three.Skiff("node", "remove", "one")
	c.awaitServers(t, three, func(list string) bool { return strings.Count(list, "\n") == 2 && strings.Contains(list, "leader") })
	three.Kubectl("create", "secret", "generic", "etcd", "--from-literal=a=b")

	move(three, "--disable-agent")
	hasSecret(three, "embedded")
	hasSecret(three, "etcd")
	x.check(three, three)
}
