package stats

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/cgroup"
)

// BenchmarkCadvisor measures a request for /metrics/cadvisor on a node with 100 pods, each with one container.
// Most of it is the time that the kernel takes, which is why the cgroups are real. It needs root.
func BenchmarkCadvisor(b *testing.B) {
	if os.Geteuid() != 0 {
		b.Skip("cgroups need root")
	}
	c := crowd(b, 100)
	if err := c.Cadvisor(io.Discard); err != nil {
		b.Fatal(err)
	}
	for _, kind := range []string{"idle", "busy"} {
		b.Run(kind, func(b *testing.B) {
			before := processorNow(b)
			for b.Loop() {
				if kind == "busy" {
					c.settings.run()
				}
				if err := c.Cadvisor(io.Discard); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64((processorNow(b)-before).Microseconds())/1e3/float64(b.N), "cpu-ms/op")
		})
	}
}

// run makes it look as if all pods and containers had used CPU time since the last request. Sandboxes never do.
func (s *settings) run() {
	for id, one := range s.known {
		if one.last != nil && !strings.HasPrefix(id, "s") {
			one.last.CPU.Total--
		}
	}
}

// processorNow returns the CPU time of this process.
func processorNow(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// usedControllers are the hierarchies of cgroup v1 that Cadvisor reads.
var usedControllers = []string{"cpu", "cpuacct", "memory", "pids", "blkio"}

// crowd returns a collector for a node with pods that sleep in their cgroups and network namespaces.
func crowd(b *testing.B, size int) *Collector {
	name := fmt.Sprint("skiff-bench-", os.Getpid())
	cgroups, err := cgroup.New(cgroup.Config{Name: name}, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Skip(err)
	}
	b.Cleanup(func() {
		for _, controller := range usedControllers {
			removeAll(b, cgroups.Dir(controller, name))
		}
	})
	var pods []Pod
	for i := range size {
		id := strconv.Itoa(i)
		p := Pod{
			Object:  &corev1.Pod{Namespace: "default", Name: "web-" + id, UID: types.UID("u" + id)},
			Sandbox: "s" + id, Containers: []Container{{"main", "c" + id, "docker.io/library/busybox:latest"}},
		}
		pods = append(pods, p)
		path := cgroups.PodPath(p.Object.UID, corev1.PodQOSBestEffort)
		sleepIn(b, cgroups, path+"/"+p.Sandbox)
		sleepIn(b, cgroups, path+"/"+p.Containers[0].ID)
	}
	return &Collector{NodeName: "n1", Dir: b.TempDir(), Runtime: runtime{}, Cgroups: cgroups, Pods: func() []Pod { return pods }}
}

// sleepIn starts a process in a cgroup and a network namespace of its own. Like a container's process, it has run there before
// it sleeps.
func sleepIn(b *testing.B, cgroups *cgroup.Manager, path string) {
	cmd := exec.Command("sh", "-c", "read -r moved; exec sleep 3600")
	moved, err := cmd.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		b.Skipf("network namespaces are not available: %v", err)
	}
	b.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	for _, controller := range usedControllers {
		dir := cgroups.Dir(controller, path)
		if dir == "" {
			continue
		}
		if err := os.MkdirAll(dir, 0o755); err != nil {
			b.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(cmd.Process.Pid)), 0); err != nil {
			b.Fatal(err)
		}
	}
	if _, err := io.WriteString(moved, "\n"); err != nil {
		b.Fatal(err)
	}
}

// removeAll removes a cgroup and those in it.
func removeAll(b *testing.B, dir string) {
	var dirs []string
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return nil
	})
	for _, dir := range slices.Backward(dirs) {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			b.Errorf("left behind: %v", err)
		}
	}
}
