package stats

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/agent/kubelet/cgroup"
	"skiff/internal/files/diskusage"
)

// runtime reports the same disk usage for the container c1.
type runtime struct{}

func (runtime) ListContainerStats(context.Context, *runtimeapi.ListContainerStatsRequest) (*runtimeapi.ListContainerStatsResponse, error) {
	return &runtimeapi.ListContainerStatsResponse{Stats: []*runtimeapi.ContainerStats{{
		Attributes: &runtimeapi.ContainerAttributes{Id: "c1"}, WritableLayer: &runtimeapi.FilesystemUsage{UsedBytes: &runtimeapi.UInt64Value{Value: 4096}, InodesUsed: &runtimeapi.UInt64Value{Value: 1}},
	}}}, nil
}

// box is a node with one pod, whose cgroups are ordinary files.
type box struct {
	t    *testing.T
	root string
	*Collector
}

func newBox(t *testing.T) *box {
	root := t.TempDir()
	b := &box{t: t, root: root}
	b.write("cgroup.controllers", "cpu memory")
	b.write("kubepods/besteffort/podu1/cgroup.controllers", "cpu memory")
	cgroups, err := cgroup.New(cgroup.Config{Root: root}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	pod := &corev1.Pod{Namespace: "ns", Name: "web", UID: "u1"}
	b.Collector = &Collector{
		NodeName: "n1", Dir: root, Runtime: runtime{}, Cgroups: cgroups, SandboxImage: "pause",
		Pods: func() []Pod {
			return []Pod{{Object: pod, Sandbox: "s1", Containers: []Container{{"main", "c1", "busybox"}, {"ended", "c2", "busybox"}}}}
		},
	}
	for _, id := range []string{"s1", "c1"} {
		b.write("kubepods/besteffort/podu1/"+id+"/cgroup.controllers", "cpu memory")
		b.write("kubepods/besteffort/podu1/"+id+"/memory.current", "1048576")
	}
	b.write("kubepods/besteffort/podu1/c1/memory.swap.max", "4096")
	b.write("kubepods/besteffort/podu1/c1/pids.current", "1")
	b.write("kubepods/cpu.stat", "usage_usec 6000000")
	b.use(5 * time.Second)
	return b
}

func (b *box) write(name, content string) {
	b.t.Helper()
	path := filepath.Join(b.root, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content+"\n"), 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// use sets the CPU time of the container and the pod.
func (b *box) use(total time.Duration) {
	for _, dir := range []string{"", "c1/"} {
		b.write("kubepods/besteffort/podu1/"+dir+"cpu.stat", "usage_usec "+strconv.FormatInt(total.Microseconds(), 10))
	}
}

// metric returns the value of one of cAdvisor's metrics for the container.
func (b *box) metric(name string) string {
	b.t.Helper()
	var out strings.Builder
	if err := b.Cadvisor(&out); err != nil {
		b.t.Fatal(err)
	}
	_, rest, _ := strings.Cut(out.String(), name+`{container="main",`)
	_, rest, _ = strings.Cut(rest, "} ")
	value, _, _ := strings.Cut(rest, " ")
	return value
}

func (b *box) report() (nanocores int64, window time.Duration) {
	b.t.Helper()
	r, err := b.Report(b.t.Context())
	if err != nil {
		b.t.Fatal(err)
	}
	if len(r.Pods) != 1 || len(r.Pods[0].Containers) != 1 || r.Pods[0].Containers["main"].Memory != 1<<20 {
		b.t.Fatalf("pods: %+v", r.Pods)
	}
	return r.Pods[0].Containers["main"].CPU, r.Pods[0].Containers["main"].Window
}

// TestRates checks that the first answer already has a rate, and that nothing is kept when nobody asks.
func TestRates(t *testing.T) {
	b := newBox(t)
	synctest.Test(t, func(t *testing.T) {
		b.t = t
		go func() {
			time.Sleep(500 * time.Millisecond)
			b.use(5*time.Second + 250*time.Millisecond)
		}()
		for _, step := range []struct {
			after, used time.Duration
			nanocores   int64
			window      time.Duration
		}{
			{0, 0, 250e6, time.Second},
			{4 * time.Second, 6 * time.Second, 200e6, 5 * time.Second}, // of the first measurement
			{6 * time.Second, 7 * time.Second, 181818181, 11 * time.Second},
			{5 * time.Second, 8 * time.Second, 200e6, 5 * time.Second}, // of the previous one
			{10 * time.Minute, 9 * time.Second, 0, time.Second},
		} {
			time.Sleep(step.after)
			if step.used > 0 {
				b.use(step.used)
			}
			if nanocores, window := b.report(); nanocores != step.nanocores || window != step.window {
				t.Errorf("after %v: %d nanocores in %v, want %d in %v", step.after, nanocores, window, step.nanocores, step.window)
			}
		}
		synctest.Sleep(maxWindow)
		if b.rates.used != nil {
			t.Error("the last measurement was kept")
		}
	})
}

func TestSummary(t *testing.T) {
	b := newBox(t)
	b.Files = func(context.Context, Pod) (map[string]diskusage.Usage, diskusage.Usage, error) {
		return map[string]diskusage.Usage{"main": {Bytes: 8192, Inodes: 1}}, diskusage.Usage{Bytes: 12288, Inodes: 2}, nil
	}
	s, err := b.Summary(t.Context(), true)
	if err != nil {
		t.Fatal(err)
	}
	if r := s.Node.Rlimit; *r.NumOfRunningProcesses <= 0 || *r.MaxPID < *r.NumOfRunningProcesses {
		t.Errorf("%d processes of %d", *r.NumOfRunningProcesses, *r.MaxPID)
	}
	if all := s.Node.SystemContainers; len(all) != 1 || all[0].Name != "pods" || *all[0].CPU.UsageCoreNanoSeconds != 6e9 {
		t.Errorf("system containers %+v", all)
	}
	if s.Node.NodeName != "n1" || s.Node.Memory == nil || s.Node.Fs == nil || s.Node.CPU == nil {
		t.Errorf("node %+v", s.Node)
	}
	if len(s.Pods) != 1 || s.Pods[0].PodRef.Name != "web" || len(s.Pods[0].Containers) != 1 {
		t.Fatalf("pods %+v", s.Pods)
	}
	if c := s.Pods[0].Containers[0]; c.Name != "main" || *c.Memory.WorkingSetBytes != 1<<20 || *c.Rootfs.UsedBytes != 4096 || *c.CPU.UsageCoreNanoSeconds != 5e9 ||
		*c.Logs.UsedBytes != 8192 || *c.Swap.SwapAvailableBytes != 4096 {
		t.Errorf("container %+v", c)
	}
	if e := s.Pods[0].EphemeralStorage; *e.UsedBytes != 12288+4096 || *e.InodesUsed != 2+1 {
		t.Errorf("ephemeral storage %d, %d", *e.UsedBytes, *e.InodesUsed)
	}
	if s, err = b.Summary(t.Context(), false); err != nil || s.Node.Fs != nil || s.Pods[0].Containers[0].Rootfs != nil {
		t.Errorf("disks were not left out: %+v, %v", s, err)
	}
}

func TestMetrics(t *testing.T) {
	b := newBox(t)
	var resource, cadvisor strings.Builder
	if err := b.Resource(&resource); err != nil {
		t.Fatal(err)
	}
	if err := b.Cadvisor(&cadvisor); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ text, want string }{
		{resource.String(), `container_cpu_usage_seconds_total{container="main",namespace="ns",pod="web"} 5 `},
		{resource.String(), `pod_cpu_usage_seconds_total{namespace="ns",pod="web"} 5 `},
		{resource.String(), `container_swap_limit_bytes{container="main",namespace="ns",pod="web"} 4096 `},
		{resource.String(), "resource_scrape_error 0\n"},
		{cadvisor.String(), `container_cpu_usage_seconds_total{container="main",id="/kubepods/besteffort/podu1/c1",image="busybox",name="c1",namespace="ns",pod="web",cpu="total"} 5 `},
		{cadvisor.String(), `container_memory_working_set_bytes{container="",id="/kubepods/besteffort/podu1",image="",name="",namespace="ns",pod="web"} 0 `},
		{cadvisor.String(), `container_memory_cache{container="",id="/kubepods/besteffort/podu1/s1",image="pause",name="s1",namespace="ns",pod="web"} 0 `},
		{cadvisor.String(), `container_sockets{container="",id="/kubepods/besteffort/podu1",image="",name="",namespace="ns",pod="web"} 0 `},
		{cadvisor.String(), `container_memory_usage_bytes{container="",id="/",image="",name="",namespace="",pod=""} 0 `},
	} {
		if !strings.Contains(c.text, c.want) {
			t.Errorf("%s is missing in:\n%s", c.want, c.text)
		}
	}
	b.Cgroups = nil
	resource.Reset()
	if err := b.Resource(&resource); err != nil || !strings.Contains(resource.String(), "resource_scrape_error 1\n") {
		t.Errorf("without cgroups: %v, %s", err, resource.String())
	}
}

// TestSandboxWithoutCgroup checks that a pod without a pause container has the metrics of its network.
func TestSandboxWithoutCgroup(t *testing.T) {
	own := links("self")
	if len(own) == 0 {
		t.Skip("needs a network interface")
	}
	b := newBox(t)
	if err := os.RemoveAll(filepath.Join(b.root, "kubepods/besteffort/podu1/s1")); err != nil {
		t.Fatal(err)
	}
	b.write("kubepods/besteffort/podu1/c1/cgroup.procs", "self")
	var out strings.Builder
	if err := b.Cadvisor(&out); err != nil {
		t.Fatal(err)
	}
	const sandbox = `{container="",id="/kubepods/besteffort/podu1/s1",image="pause",name="s1",namespace="ns",pod="web"`
	if want := "container_network_receive_bytes_total" + sandbox + `,interface="` + own[0].name + `"} `; !strings.Contains(out.String(), want) {
		t.Errorf("%s is missing in:\n%s", want, &out)
	}
	if strings.Contains(out.String(), "container_memory_cache"+sandbox) {
		t.Error("a sandbox without a cgroup has a memory usage")
	}
}

// TestEmptySandbox checks the same for a sandbox that has a cgroup without a process, as in CRI-O.
func TestEmptySandbox(t *testing.T) {
	if len(links("self")) == 0 {
		t.Skip("needs a network interface")
	}
	b := newBox(t)
	b.write("kubepods/besteffort/podu1/c1/cgroup.procs", "self")
	var out strings.Builder
	const want = `container_network_receive_bytes_total{container="",id="/kubepods/besteffort/podu1/s1",`
	if err := b.Cadvisor(&out); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("%s is missing (%v) in:\n%s", want, err, &out)
	}
	if s, err := b.Summary(t.Context(), true); err != nil || s.Pods[0].Network == nil {
		t.Errorf("the summary lacks the network: %+v, %v", s, err)
	}
}

// TestUnchangedPod checks that the containers of a pod are only read again after something has changed in the pod.
func TestUnchangedPod(t *testing.T) {
	b := newBox(t)
	for _, step := range []struct {
		used time.Duration
		want string
	}{{5 * time.Second, "1"}, {5 * time.Second, "1"}, {6 * time.Second, "3"}} {
		b.use(step.used)
		if got := b.metric("container_threads"); got != step.want {
			t.Errorf("%s threads, want %s", got, step.want)
		}
		b.write("kubepods/besteffort/podu1/c1/pids.current", "3")
	}
}

// TestPeriodsOfIdlePod checks that the periods of a quota are counted even if no process has run in them.
func TestPeriodsOfIdlePod(t *testing.T) {
	b := newBox(t)
	b.write("kubepods/besteffort/podu1/c1/cpu.max", "50000 100000")
	for _, want := range []string{"13", "14"} {
		b.write("kubepods/besteffort/podu1/c1/cpu.stat", "usage_usec 5000000\nnr_periods "+want)
		if got := b.metric("container_cpu_cfs_periods_total"); got != want {
			t.Errorf("%s periods, want %s", got, want)
		}
	}
}

// TestSlowFiles checks that a pod with more files than can be counted in time does not block the statistics.
func TestSlowFiles(t *testing.T) {
	b := newBox(t)
	synctest.Test(t, func(t *testing.T) {
		b.Files = func(ctx context.Context, _ Pod) (map[string]diskusage.Usage, diskusage.Usage, error) {
			<-ctx.Done()
			return nil, diskusage.Usage{}, ctx.Err()
		}
		if s, err := b.Summary(t.Context(), true); err != nil || len(s.Pods) != 1 || s.Pods[0].EphemeralStorage != nil {
			t.Errorf("%+v, %v", s, err)
		}
		time.Sleep(maxWindow)
	})
}
