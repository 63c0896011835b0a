package containerd_test

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/programs"
	"skiff/runtime/containerd"
)

func init() {
	steps["orphans"] = stepOrphans
	steps["idle"] = func(*testing.T, *box) { select {} }
}

// TestOrphans checks the cleanup after a killed daemon. It creates a shim without a bundle, a
// network namespace without a sandbox, a partially deleted bundle, and the socket of a shim that
// has exited.
func TestOrphans(t *testing.T) {
	b := newBox(t)
	orphan, other := b.fakeShim(t, true), b.fakeShim(t, false)
	if err := os.MkdirAll(filepath.Dir(b.strayNetwork()), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(b.strayNetwork(), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(b.netns.Path(), b.strayNetwork(), "", unix.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(b.halfBundle(), "work"), 0o700); err != nil {
		t.Fatal(err)
	}
	sockets := containerd.LayoutFor(b.dataDir).SocketDir
	if err := os.MkdirAll(sockets, 0o700); err != nil {
		t.Fatal(err)
	}
	dead, live := listen(t, filepath.Join(sockets, "dead")), listen(t, filepath.Join(sockets, "live"))
	dead.SetUnlinkOnClose(false)
	dead.Close()
	b.step(t, "orphans")
	if err := orphan.Wait(); err == nil || err.Error() != "signal: killed" {
		t.Errorf("the shim without a bundle ended with %v", err)
	}
	if err := other.Process.Signal(unix.Signal(0)); err != nil {
		t.Errorf("a shim with its bundle: %v", err)
	}
	for l, there := range map[*net.UnixListener]bool{dead: false, live: true} {
		if _, err := os.Stat(l.Addr().String()); (err == nil) != there {
			t.Errorf("socket %s: %v", l.Addr(), err)
		}
	}
}

func listen(t *testing.T, path string) *net.UnixListener {
	t.Helper()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func (b *box) strayNetwork() string {
	return filepath.Join(containerd.LayoutFor(b.dataDir).State, "io.containerd.grpc.v1.cri/netns/cni-stray")
}

func (b *box) halfBundle() string {
	return filepath.Join(containerd.LayoutFor(b.dataDir).State, "io.containerd.runtime.v2.task/k8s.io/.deleted")
}

// fakeShim starts a process that looks like one of the box's shims. If gone is true, its working
// directory is removed.
func (b *box) fakeShim(t *testing.T, gone bool) *exec.Cmd {
	t.Helper()
	cmd := b.command("idle")
	cmd.Args = append([]string{"containerd-shim-runc-v2"}, append(cmd.Args[1:], "--", "-address", filepath.Join(b.in.RunDir(), "containerd.sock"))...)
	cmd.Dir = t.TempDir()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
	})
	if gone {
		if err := os.Remove(cmd.Dir); err != nil {
			t.Fatal(err)
		}
	}
	return cmd
}

func stepOrphans(t *testing.T, b *box) {
	late := b.fakeShim(t, true) // of an earlier daemon, but younger than this process
	d := b.daemon(t)
	eventually(t, "the shim that started late is killed", func() bool {
		cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", late.Process.Pid))
		return len(cmdline) == 0
	})
	if _, err := d.ImportImages(testContext(t), bytes.NewReader(dockerArchive(t, "busybox:test")), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(b.halfBundle()); !os.IsNotExist(err) {
		t.Errorf("the partially deleted bundle still exists: %v", err)
	}
	p := b.runPod(t, d, b.podConfig("one"))
	eventually(t, "the stray network is removed", func() bool {
		_, err := os.Stat(b.strayNetwork())
		return os.IsNotExist(err)
	})
	if podIP(t, d, p.ID) == "" {
		t.Error("the pod has lost its network")
	}
	removePod(t, d, p.ID)
}

func init() { steps["killed plugin"] = stepKilledPlugin }

// TestKilledPlugin checks that a CNI plugin that fails after it has done its work, and then fails to
// undo it, leaves no address allocated.
func TestKilledPlugin(t *testing.T) { newBox(t).step(t, "killed plugin") }

func stepKilledPlugin(t *testing.T, b *box) {
	conf, dir := b.config(t), t.TempDir()
	script := fmt.Sprintf(`#!/bin/sh
case $CNI_COMMAND/$CNI_ARGS in
ADD/*doomed*) %[1]s; exit 1 ;;
DEL/*doomed*) exit 1 ;;
esac
exec %[1]s
`, filepath.Join(conf.CNIBinDirs[0], programs.CNI))
	if err := os.WriteFile(filepath.Join(dir, programs.CNI), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	conf.CNIBinDirs = []string{dir}
	d, err := containerd.New(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	p := b.runPod(t, d, b.podConfig("bystander"))
	if _, err := d.Runtime().RunPodSandbox(testContext(t), &runtimeapi.RunPodSandboxRequest{Config: b.podConfig("doomed")}); err == nil {
		t.Fatal("the plugin has not failed")
	}
	if left := glob(t, filepath.Join(b.network().StateDir, "10.*")); len(left) != 1 || filepath.Base(left[0]) != podIP(t, d, p.ID) {
		t.Errorf("allocated addresses: %v", left)
	}
	removePod(t, d, p.ID)
}
