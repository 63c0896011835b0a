package containerd_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/host/freezer"
)

const freezerMount = "/sys/fs/cgroup/freezer"

func init() {
	steps["frozen"] = stepFrozen
	steps["exec-frozen"] = stepExecFrozen
}

func newFreezerBox(t *testing.T) *box {
	t.Helper()
	if _, err := os.Stat(freezerMount); err != nil {
		t.Skip("only cgroup v1 keeps frozen processes from dying")
	}
	return newBox(t)
}

// TestFrozen stops containers that another program has frozen, or has tried to.
func TestFrozen(t *testing.T) { newFreezerBox(t).step(t, "frozen") }

func stepFrozen(t *testing.T, b *box) {
	d := b.daemonWithImage(t)
	for _, state := range []string{"FROZEN", "FREEZING"} {
		for _, pids := range []runtimeapi.NamespaceMode{runtimeapi.NamespaceMode_CONTAINER, runtimeapi.NamespaceMode_NODE} {
			config := b.podConfig(state + pids.String())
			config.Linux.SecurityContext.NamespaceOptions.Pid = pids
			p := b.runPod(t, d, config)
			id := p.start(t, d, "c", nil, "sh", "-c", "sleep 1000 & echo > /started; exec sleep 1000")
			eventually(t, "the start", func() bool { return len(glob(t, filepath.Join(b.bundles(), id, "rootfs/started"))) > 0 })
			b.freeze(t, filepath.Join(freezerMount, config.Linux.CgroupParent, id), state)
			removePod(t, d, p.ID)
			b.wantNothingLeft(t)
		}
	}
}

// TestPurgeFrozen purges a pod that a killed backup has left frozen.
func TestPurgeFrozen(t *testing.T) {
	for _, state := range []string{"FROZEN", "FREEZING"} {
		t.Run(state, func(t *testing.T) {
			b := newFreezerBox(t)
			b.step(t, "serve")
			pod := glob(t, freezerMount+b.in.CgroupParent()+"/pod-*")[0]
			b.freeze(t, pod, state)
			if err := b.purge(); err != nil || freezer.Cgroup(pod).Exists() {
				t.Errorf("the pod was not purged: %v", err)
			}
		})
	}
}

// freeze leaves a cgroup in a state. FREEZING lasts if one thread of a process is in execve(2), and waits for the end of
// another that is frozen already. That can happen to runc's init, and so to any container that has just started.
func (b *box) freeze(t *testing.T, dir, state string) {
	t.Helper()
	group := freezer.Cgroup(dir)
	t.Cleanup(group.Thaw) // if the test fails
	if err := group.Freeze(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if state == "FREEZING" {
		b.save(t, "cgroup", dir)
		cmd := b.command("exec-frozen")
		awaitNewThread(t, dir, func() {
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			go func() { _ = cmd.Wait() }() // it gets killed
		})
		// Besides these two threads, the first remains as a zombie.
		eventually(t, "execve", func() bool { return len(glob(t, fmt.Sprintf("/proc/%d/task/*", cmd.Process.Pid))) <= 3 })
		if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(cmd.Process.Pid)), 0); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(filepath.Join(dir, "freezer.state")); string(got) != state+"\n" {
		t.Fatalf("the state is %q, want %s; error %v", got, state, err)
	}
}

// stepExecFrozen calls execve(2) with one thread in a frozen cgroup.
func stepExecFrozen(t *testing.T, b *box) {
	var dir string
	b.load(t, "cgroup", &dir)
	awaitNewThread(t, dir, func() {
		go func() {
			runtime.LockOSThread()
			_ = os.WriteFile(filepath.Join(dir, "tasks"), []byte("0"), 0) // the wait notices an error
		}()
	})
	t.Fatal(syscall.Exec(busyboxPath, []string{"true"}, nil))
}

// awaitNewThread calls add, and waits until a further thread is in a frozen cgroup.
func awaitNewThread(t *testing.T, dir string, add func()) {
	t.Helper()
	size := func() int {
		ids, _ := os.ReadFile(filepath.Join(dir, "tasks"))
		return len(ids)
	}
	before := size()
	add()
	eventually(t, "a new thread in the cgroup", func() bool { return size() > before })
}
