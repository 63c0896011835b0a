package e2e

import (
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/release"
	"skiff/test/e2e/host"
)

// TestUpgradeCluster upgrades two servers and a witness, from a server that does not lead, and then an agent behind
// NAT, which first gets a build that does not start. `make bench-upgrade` measures one upgrade of three servers and two agents.
func TestUpgradeCluster(t *testing.T) {
	t.Parallel()
	measure := os.Getenv("SKIFF_MEASURE_UPGRADE") != ""
	c := newBoxes(t, host.Config{})
	agents := []*host.Host{host.New(t, host.Config{Network: host.NewNetworkBehind(t, c.lan), NodeName: "shed"})}
	serving, level, third, selector := c.servers[:2], gzip.NoCompression, []string{"--witness"}, "kubernetes.io/hostname!=shed"
	if measure {
		agents = append(agents, host.New(t, host.Config{Network: c.lan, NodeName: "mast"}))
		serving, level, third, selector = c.servers, gzip.DefaultCompression, nil, ""
	}
	all := append(agents, c.servers...)
	b := newBuilds(t, all...)
	one, two := c.servers[0], c.servers[1]
	one.Start()
	for i, flags := range [][]string{nil, third} {
		token, _ := createToken(one, "--role", "server")
		c.servers[i+1].Start(append(flags, "--server", one.URL(), "--token", token)...)
	}
	for _, h := range agents {
		h.StartAgent(one)
	}
	c.awaitServers(t, one, func(list string) bool { return !strings.Contains(list, "standby") })
	agents[0].ImportBox()
	one.Kubectl("run", "stays", "--image=skiff.test/box:v1", `--overrides={"spec": {"nodeName": "shed", "terminationGracePeriodSeconds": 1}}`, "--command", "--", "sleep", "1000")
	one.Kubectl("wait", "--for=condition=Ready", "pod/stays", "--timeout=60s")
	container := func() string {
		return one.Kubectl("get", "pod", "stays", "-o", "jsonpath={.status.containerStatuses[0]['containerID','restartCount','state']}")
	}
	before, archive := container(), b.archive(6, level, b.Executable(6))

	stop := keepWriting(t, serving)
	begin := time.Now()
	out := two.Skiff("upgrade", archive, "--agent-selector", selector)
	t.Logf("the upgrade took %s:\n%s", time.Since(begin).Round(100*time.Millisecond), out)
	if !measure {
		// Only in tests does a version have two archives. The leader uses its own.
		leader, _ := c.leader(t, one)
		r := leader.Run("skiff", "upgrade", "--agent-selector=", b.script(6, "exit 1"))
		if b.runs(agents[0], 5); !strings.Contains(r.Stderr, "the upgrade of agent shed has failed") {
			t.Fatalf("a build that does not start on the agent:\n%s%s", r.Stdout, r.Stderr)
		}
		leader.Skiff("upgrade", archive)
	}
	stop()
	for _, h := range all {
		b.runs(h, 6)
		for _, name := range []string{"upgrade.json", "releases/" + b.Version(6)} {
			if _, err := os.Stat(filepath.Join(h.DataDir, name)); err == nil {
				t.Errorf("%s still has %s", h.NodeName, name)
			}
		}
	}
	if after := container(); after != before {
		t.Errorf("the container was %s, and is %s", before, after)
	}
	one.Kubectl("wait", "--for=condition=Ready", "upgrade/skiff", "--timeout=0")
	one.Skiff("backup", "verify", one.Kubectl("get", "upgrade", "skiff", "-o", "jsonpath={.status.backup}"))
}

// keepWriting writes and reads an object until stop is called. After an error, it tries the next server. The
// test fails if a request does not succeed in the end, or if a write is lost.
func keepWriting(t *testing.T, servers []*host.Host) (stop func()) {
	var clients []kubernetes.Interface
	for _, h := range servers {
		cfg := h.RESTConfig()
		cfg.QPS, cfg.Timeout = -1, 10*time.Second
		clients = append(clients, kubernetes.NewForConfigOrDie(cfg))
	}
	var requests, retries int
	var longest time.Duration
	try := func(request func(kubernetes.Interface) error) (err error) {
		begin := time.Now()
		requests++
		for ; time.Since(begin) < eventualTimeout; retries++ {
			if err = request(clients[(requests+retries)%len(clients)]); err == nil {
				break
			}
			time.Sleep(recordingPause)
		}
		longest = max(longest, time.Since(begin))
		return err
	}
	servers[0].Kubectl("create", "configmap", "counter")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for n := 0; ctx.Err() == nil; n++ {
			want := &corev1.ConfigMap{Name: "counter", Data: map[string]string{"n": fmt.Sprint(n)}}
			var got *corev1.ConfigMap
			err := cmp.Or(try(func(c kubernetes.Interface) error {
				_, err := c.CoreV1().ConfigMaps("default").Update(context.Background(), want, metav1.UpdateOptions{})
				return err
			}), try(func(c kubernetes.Interface) (err error) {
				got, err = c.CoreV1().ConfigMaps("default").Get(context.Background(), want.Name, metav1.GetOptions{})
				return err
			}))
			if err != nil || got.Data["n"] != want.Data["n"] {
				t.Errorf("wrote %d, read %v: %v", n, got, err)
				return
			}
			time.Sleep(5 * recordingPause)
		}
	}()
	t.Cleanup(func() { cancel(); <-done })
	return func() {
		cancel()
		<-done
		t.Logf("%d requests needed %d retries, and at most %s", requests, retries, longest.Round(time.Millisecond))
	}
}

// TestUpgradeReturns gives a single server, which no init system restarts, bad archives and builds that do not
// start, and cuts its power during upgrades.
func TestUpgradeReturns(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	b := newBuilds(t, h)
	h.Start()
	h.Kubectl("create", "configmap", "kept")
	checkUpgradeExample(t, h)
	fails := func(message string, args ...string) {
		t.Helper()
		if r := h.Run("skiff", append([]string{"upgrade"}, args...)...); r.Code != 1 || !strings.Contains(r.Stderr, message) {
			t.Fatalf("exit code %d, want %q:\n%s%s", r.Code, message, r.Stdout, r.Stderr)
		}
		b.runs(h, 5)
	}
	fails("is older than", b.script(4, ""))
	fails("to v0.6 first", b.script(9, ""))
	half := b.script(6, "")
	if err := os.Truncate(half, 200); err != nil {
		t.Fatal(err)
	}
	fails("the archive is incomplete; copy or download the release again", half)
	config, _ := os.ReadFile(h.ConfigFile)
	write(t, h.ConfigFile, string(config)+"node-ip: nonsense\n")
	h.Skiff("upgrade", "--no-wait", b.script(6, ""))
	eventually(t, "a server that would not start again is not stopped", func() error {
		if message := h.Kubectl("get", "upgrade", "skiff", "-o", "jsonpath={.status.message}"); !strings.Contains(message, "would not start again") {
			return errors.New(message)
		}
		return nil
	})
	write(t, h.ConfigFile, string(config))
	fails("does not run on this box", b.archive(6, gzip.BestSpeed, []byte("#!/bin/sh\nexit 1")))
	fails("exited before it was Ready: exit status 2", b.script(6, "exit 2"))
	fails("did not become Ready within", "--timeout", "1s", b.script(6, "exec sleep 1000"))

	// This build hangs until the power is cut, and crashes after that.
	tried := filepath.Join(h.Dir, "tried")
	h.Skiff("upgrade", "--no-wait", "--timeout", "5m", b.script(6, fmt.Sprintf("mkdir %s && exec sleep 1000; kill -SEGV $$", tried)))
	eventually(t, "the new version is tried", func() error { _, err := os.Stat(tried); return err })
	h.PowerCut()
	h.Start()
	fails("segmentation fault")

	// A good build is tried again after a power cut. The resource alone drives this upgrade.
	dropped := filepath.Join(h.DataDir, "releases", b.Version(6), release.Archive{Arch: runtime.GOARCH}.Name())
	if err := os.Rename(b.archive(6, gzip.NoCompression, b.Executable(6)), dropped); err != nil {
		t.Fatal(err)
	}
	h.Kubectl("patch", "upgrade", "skiff", "--type=merge", "-p", `{"spec": {"minReadySeconds": 3600}}`)
	onTrial := func() error {
		if out := h.Run("skiff", "status", "-o", "json").Stdout; !strings.Contains(out, b.Version(6)) || !strings.Contains(out, `"ready"`) {
			return errors.New(out)
		}
		return nil
	}
	eventually(t, "the new version is on trial", onTrial)
	h.PowerCut()
	h.Launch()
	eventually(t, "the new version is on trial again", onTrial)
	h.Kubectl("patch", "upgrade", "skiff", "--type=merge", "-p", `{"spec": {"minReadySeconds": 0}}`)
	h.Skiff("upgrade")
	h.AwaitReady()
	b.runs(h, 6)
	h.Kubectl("get", "configmap", "kept")
}

// checkUpgradeExample checks that the API accepts the object in the documentation, and only with its name.
func checkUpgradeExample(t *testing.T, h *host.Host) {
	t.Helper()
	page, err := os.ReadFile("../../docs/operations/upgrades.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(page), "```yaml Upgrade\n")
	example, _, _ = strings.Cut(example, "```")
	for name, code := range map[string]int{"skiff": 0, "second": 1} {
		path := filepath.Join(h.Dir, "example.yaml")
		write(t, path, strings.Replace(example, "name: skiff", "name: "+name, 1))
		if r := h.Run("kubectl", "create", "--dry-run=server", "--validate=strict", "-f", path); r.Code != code {
			t.Errorf("with the name %s: %+v", name, r)
		}
	}
}
