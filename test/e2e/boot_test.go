package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skiff/test/e2e/host"
)

// runWeb starts a pod on a server, and returns a function that waits until its container has been started again.
func runWeb(t *testing.T, h *host.Host) (awaitRestart func()) {
	t.Helper()
	h.ImportBox()
	h.Kubectl("run", "web", "--image="+host.BoxImage, "--overrides", `{"spec":{"nodeName":"`+h.NodeName+`"}}`, "--", "probe", "serve")
	h.Kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=60s")
	mark := func() {
		t.Helper()
		eventually(t, "a new container runs", func() error {
			if r := h.Run("kubectl", "exec", "web", "--", "mkdir", "/tmp/seen"); r.Code != 0 {
				return errors.New(r.Stderr)
			}
			return nil
		})
	}
	mark()
	return mark
}

func contentOfFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// cutPowerAndBootID is a power cut after which the host's files are from another boot.
func cutPowerAndBootID(t *testing.T, h *host.Host) {
	t.Helper()
	h.PowerCut()
	boot := strings.TrimSpace(contentOfFile(t, "/proc/sys/kernel/random/boot_id"))
	for _, name := range []string{"version", "store/state/mark.json"} {
		path := filepath.Join(h.DataDir, name)
		write(t, path, strings.ReplaceAll(contentOfFile(t, path), boot, "earlier"))
	}
}

func TestBootWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	awaitRestart := runWeb(t, c.servers[0])
	for _, h := range c.servers {
		cutPowerAndBootID(t, h)
	}
	c.servers[0].Launch()
	awaitRestart()
	c.servers[1].Launch()
	c.servers[2].Start()
	c.servers[0].AwaitReady()
	c.servers[1].AwaitReady()
}

// TestServiceAfterShutdown boots a node whose endpoints were withdrawn, while nothing can write to the API.
func TestServiceAfterShutdown(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, server, node *host.Host, others []*host.Host, launch func(...string)) {
		node.ImportBox()
		server.Kubectl("run", "web", "--image="+host.BoxImage, "--overrides", `{"spec":{"nodeName":"`+node.NodeName+`"}}`,
			"--", "sh", "-c", "trap 'sleep 3; exit' TERM; httpd -f & wait")
		server.Kubectl("expose", "pod", "web", "--port=80")
		address := server.Kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIP}:80")
		answers := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			conn, err := node.Dial(ctx, "tcp", address)
			if err != nil {
				return err
			}
			return conn.Close()
		}
		eventually(t, "the Service answers", answers)
		node.Skiff("stop", "--all")
		if err := node.Wait(); err != nil {
			t.Fatal(err)
		}
		for _, h := range append(others, node) {
			h.PowerCut()
		}
		launch()
		eventually(t, "the Service answers again", answers)
		node.PowerCut()
	}
	t.Run("server", func(t *testing.T) {
		s := newTrio(t).servers
		check(t, s[0], s[0], s[1:], s[0].Launch)
	})
	t.Run("agent", func(t *testing.T) {
		lan := host.NewNetwork(t)
		server, agent := host.New(t, host.Config{Network: lan}), host.New(t, host.Config{Network: lan, NodeName: "agent"})
		server.Start()
		agent.StartAgent(server)
		check(t, server, agent, []*host.Host{server}, agent.RelaunchAgent)
	})
}

func TestBootOnFullDisk(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{DiskSize: 400 << 20})
	h.Start()
	runWeb(t, h)
	for _, name := range []string{"first", "second"} { // the second boot cannot use what the first one has freed
		cutPowerAndBootID(t, h)
		defer fill(t, filepath.Join(h.DataDir, name))()
		h.Start()
		h.Kubectl("get", "pod", "web")
	}
	h.Kubectl("delete", "pod", "web", "--timeout=60s")
}

func TestBootWithDamagedRuntime(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	awaitRestart := runWeb(t, h)
	images := h.Skiff("images", "list")
	zero := func(path string) error {
		size := int64(len(contentOfFile(t, path)))
		return errors.Join(os.Truncate(path, int64(2*os.Getpagesize())), os.Truncate(path, size))
	}
	truncate := func(path string) error { return os.Truncate(path, int64(2*os.Getpagesize())) }
	for _, c := range []struct {
		stop   func()
		file   string
		damage func(path string) error
	}{
		{h.PowerCut, "meta.db", zero}, {h.PowerCut, "metadata.db", zero}, {h.Stop, "meta.db", truncate}, {h.Stop, "metadata.db", os.Remove},
		{h.PowerCut, "../*.overlayfs/snapshots", os.RemoveAll},
	} {
		c.stop()
		paths, _ := filepath.Glob(filepath.Join(h.DataDir, "containerd/*", c.file))
		if len(paths) != 1 || c.damage(paths[0]) != nil {
			t.Fatalf("cannot damage %s in %q", c.file, paths)
		}
		h.Start()
		awaitRestart()
		if err := logged(h, paths[0]); err != nil {
			t.Error(err)
		}
		if now := h.Skiff("images", "list"); now != images {
			t.Errorf("images before:\n%safter:\n%s", images, now)
		}
	}
	h.Kubectl("delete", "pod", "web", "--timeout=60s")
	eventually(t, "nothing is left of the old containers", func() error {
		if held := h.HeldByPods(); len(held) > 0 {
			return errors.New(strings.Join(held, "\n"))
		}
		return nil
	})
}

func TestBootWithoutRegistry(t *testing.T) {
	t.Parallel()
	const image = "127.0.0.1:1/app:latest"
	h := host.New(t, host.Config{})
	h.Start()
	h.Import(host.WriteArchive(t, h.Dir, image))
	h.Kubectl("run", "web", "--image="+image, "--", "probe", "serve")
	h.Kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=60s")
	for name, flag := range map[string]string{"off": "--image-pull-fallback=false", "always": "--enable-admission-plugins=AlwaysPullImages"} {
		h.Stop()
		h.Start(flag)
		h.Kubectl("run", name, "--image="+image, "--", "probe", "serve")
		h.Kubectl("wait", "--for=jsonpath={.status.containerStatuses[0].state.waiting.reason}=ImagePullBackOff", "pod/"+name, "--timeout=60s")
	}
	if events := h.Kubectl("events", "--for=pod/web"); !strings.Contains(events, "may be out of date") {
		t.Errorf("no event says which image is used:\n%s", events)
	}
}

func TestBootWithBadConfiguration(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	h.Start()
	h.Stop()
	good := contentOfFile(t, h.ConfigFile)
	defer write(t, h.ConfigFile, good)
	// A valid setting gets three tries.
	for line, failures := range map[string]int{"max-pod: 3": 0, "node-name: other": 3} {
		text := good + line
		if failures > 0 {
			text = strings.Replace(good, "node-name: box", line, 1)
		}
		write(t, h.ConfigFile, text)
		for range failures {
			h.Launch()
			if h.Wait() == nil {
				t.Fatalf("%s: no failure", line)
			}
		}
		h.Start()
		h.Kubectl("get", "node", "box")
		if r := h.Run("skiff", "status"); !strings.Contains(r.Stdout, "an earlier configuration is in use") {
			t.Errorf("%s: status says:\n%s%s", line, r.Stdout, r.Stderr)
		}
		h.Stop()
	}
	write(t, h.ConfigFile, good+"token: 0123456789abcdef\nmax-pods: [")
	old := h.Token()
	h.Start()
	if h.Token() == old {
		t.Error("the join token was not replaced")
	}
	h.Skiff("stop")
	if err := h.Wait(); err != nil {
		t.Error(err)
	}
	write(t, h.ConfigFile, good+"anonymus-auth: false")
	refused(t, h.Run("skiff", "server"), 2, "unknown key")
	// systemd tries again after exit code 1.
	for _, key := range []string{"token-file", "audit-policy-file", "encryption-passphrase-file", "authorization-config", "authentication-config", "admission-control-config-file"} {
		write(t, h.ConfigFile, good+key+": "+h.Dir+"/late/file")
		refused(t, h.Run("skiff", "server"), 1, "late/file")
	}
}

func TestBootWithReadOnlyVarLib(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{ResolvConf: "nameserver 127.0.0.1\n"}) // for a mount namespace of its own
	if r := h.Run("mount", "-t", "tmpfs", "-o", "ro", "tmpfs", "/var/lib"); r.Code != 0 {
		t.Fatal(r.Stderr)
	}
	h.Start()
	runWeb(t, h)
}

func TestBootWithoutMemoryCgroup(t *testing.T) {
	if !strings.Contains(contentOfFile(t, "/proc/cmdline"), "cgroup_disable=memory") {
		t.Skip("run it with make test-resources")
	}
	h := host.New(t, host.Config{})
	h.Start()
	h.ImportBox()
	h.Kubectl("run", "web", "--image="+host.BoxImage, "--override-type=strategic",
		`--overrides={"spec":{"containers":[{"name":"web","resources":{"limits":{"memory":"64Mi","cpu":"1"}}}]}}`, "--", "probe", "serve")
	h.Kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=60s")
	if r := h.Run("skiff", "status"); !strings.Contains(r.Stdout, "cgroup_enable=memory") {
		t.Errorf("status says:\n%s%s", r.Stdout, r.Stderr)
	}
}
