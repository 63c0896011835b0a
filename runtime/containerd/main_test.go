package containerd_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/containernetworking/plugins/pkg/ns"

	"skiff/internal/host/netnstest"
	"skiff/internal/programs"
	"skiff/runtime/cni"
	"skiff/runtime/containerd"
	"skiff/runtime/instance"
)

// A process can start only one daemon. Each step of a test that needs a daemon therefore runs in
// its own process, which is this test binary with the step's name in the environment. All steps of
// a test share a network namespace.
const (
	envStep    = "SKIFF_TEST_STEP"
	envDataDir = "SKIFF_TEST_DATA_DIR"
)

// shimHandler is runc as an installed runtime, whose pods have a shim.
const shimHandler = "installed"

// box is a simulated machine with its own data directory, network namespace and cgroups.
type box struct {
	dataDir string
	in      instance.Instance
	netns   ns.NetNS
}

// newBox creates a box, which is removed when the test ends.
func newBox(t testing.TB) *box {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root to run containers")
	}
	if err := programs.Available(); err != nil {
		t.Skip("needs the payload: run scripts/payload")
	}
	if _, err := os.Stat(busyboxPath); err != nil {
		t.Skip("needs busybox-static: run scripts/deps")
	}
	dataDir, err := os.MkdirTemp("", "skt-")
	if err != nil {
		t.Fatal(err)
	}
	b := &box{dataDir: dataDir, in: instance.Of(dataDir), netns: netnstest.New(t)}
	t.Cleanup(func() {
		if err := b.purge(); err != nil {
			t.Errorf("purge: %v", err)
		}
		if err := os.RemoveAll(dataDir); err != nil {
			t.Error(err)
		}
	})
	return b
}

func (b *box) purge() error {
	c := containerd.PurgeFor(b.dataDir)
	return b.netns.Do(func(ns.NetNS) error { return containerd.Purge(context.Background(), c) })
}

func (b *box) network() cni.Config {
	return cni.ConfigFor(b.dataDir, []netip.Prefix{netip.MustParsePrefix("10.88.7.0/24")}, 1400)
}

// step runs a step in a new process and waits until it exits.
func (b *box) step(t *testing.T, name string) {
	t.Helper()
	cmd := b.command(name)
	cmd.Stdout, cmd.Stderr = testWriter{t}, testWriter{t}
	if err := b.netns.Do(func(ns.NetNS) error { return cmd.Start() }); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("step %s: %v", name, err)
	}
}

func (b *box) command(name string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", "-test.run=^TestStep$", "-test.timeout=120s")
	cmd.Env = append(os.Environ(), envStep+"="+name, envDataDir+"="+b.dataDir)
	return cmd
}

// TestStep runs the step that is named in the environment. It is not a test itself.
func TestStep(t *testing.T) {
	name := os.Getenv(envStep)
	if name == "" {
		t.Skip("run by other tests")
	}
	f, ok := steps[name]
	if !ok {
		t.Fatalf("no step %q", name)
	}
	dataDir := os.Getenv(envDataDir)
	b := &box{dataDir: dataDir, in: instance.Of(dataDir)}
	f(t, b)
}

// daemon starts the box's daemon in this process.
func (b *box) daemon(t testing.TB) *containerd.Daemon {
	t.Helper()
	d, err := containerd.New(b.config(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

func (b *box) config(t testing.TB) containerd.Config {
	t.Helper()
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	c, err := containerd.Prepare(b.dataDir, log)
	if err != nil {
		t.Fatal(err)
	}
	c.Runtimes = []containerd.InstalledRuntime{{Handler: shimHandler, Path: c.Runc}}
	if _, err := b.network().Write(c.CNIConfDir); err != nil {
		t.Fatal(err)
	}
	return c
}

// save and load pass results from one step to another.
func (b *box) save(t *testing.T, name string, v any) {
	t.Helper()
	data, err := json.Marshal(v)
	if err == nil {
		err = os.WriteFile(filepath.Join(b.dataDir, name+".json"), data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (b *box) load(t *testing.T, name string, v any) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(b.dataDir, name+".json"))
	if err == nil {
		err = json.Unmarshal(data, v)
	}
	if err != nil {
		t.Fatal(err)
	}
}

type testWriter struct{ t *testing.T }

func (t testWriter) Write(p []byte) (int, error) {
	t.t.Log(string(p))
	return len(p), nil
}
