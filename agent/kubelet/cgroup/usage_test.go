package cgroup

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

// write creates files with the given contents.
func writeFiles(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// unifiedUsage are the files of a container on cgroup v2, legacyUsage those on v1.
var (
	unifiedUsage = map[string]string{
		"cgroup.controllers":        "cpu memory pids io\n",
		"pod/c/cgroup.controllers":  "cpu memory pids io\n",
		"pod/c/cpu.stat":            "usage_usec 3000000\nuser_usec 2000000\nsystem_usec 1000000\nnr_periods 7\nnr_throttled 2\nthrottled_usec 500000\nnr_bursts 1\nburst_usec 100\n",
		"pod/c/cpu.max":             "50000 100000\n",
		"pod/c/cpu.weight":          "100\n",
		"pod/c/memory.current":      "9000\n",
		"pod/c/memory.peak":         "9500\n",
		"pod/c/memory.max":          "10000\n",
		"pod/c/memory.min":          "0\n",
		"pod/c/memory.swap.max":     "max\n",
		"pod/c/memory.swap.current": "11\n",
		"pod/c/memory.stat":         "anon 4000\nfile 3000\nkernel 500\nfile_mapped 100\nfile_dirty 12\nfile_writeback 13\ninactive_file 2000\nactive_file 1000\nworkingset_refault_anon 14\nworkingset_refault_file 15\npgscan 16\npgsteal 17\npgfault 18\npgmajfault 19\n",
		"pod/c/memory.events":       "low 0\nhigh 3\nmax 4\noom 5\noom_kill 1\n",
		"pod/c/pids.current":        "5\n",
		"pod/c/pids.max":            "max\n",
		"pod/c/io.stat":             "8:0 rbytes=1 wbytes=2 rios=3 wios=4 dbytes=0 dios=0\n253:1 rbytes=5 wbytes=6 rios=7 wios=8\n",
		"pod/c/cpu.pressure":        "some avg10=1.50 avg60=0.00 avg300=0.00 total=2000000\nfull avg10=0.00 avg60=0.00 avg300=0.25 total=1000000\n",
		"pod/c/memory.pressure":     "some avg10=0.00 avg60=0.00 avg300=0.00 total=0\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n",
		"pod/c/io.pressure":         "some avg10=0.00 avg60=0.00 avg300=0.00 total=0\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n",
	}
	legacyUsage = map[string]string{
		"cpu/cgroup.procs": "", "cpuacct/cgroup.procs": "", "memory/cgroup.procs": "", "pids/cgroup.procs": "", "blkio/cgroup.procs": "",
		"cpuacct/pod/c/cpuacct.usage":                           "3000000000\n",
		"cpuacct/pod/c/cpuacct.stat":                            "user 200\nsystem 100\n",
		"cpu/pod/c/cpu.stat":                                    "nr_periods 7\nnr_throttled 2\nthrottled_time 500000000\nnr_bursts 1\nburst_time 100000\n",
		"cpu/pod/c/cpu.cfs_quota_us":                            "50000\n",
		"cpu/pod/c/cpu.cfs_period_us":                           "100000\n",
		"cpu/pod/c/cpu.shares":                                  "1024\n",
		"memory/pod/c/cgroup.clone_children":                    "0\n",
		"memory/pod/c/memory.usage_in_bytes":                    "9000\n",
		"memory/pod/c/memory.max_usage_in_bytes":                "9500\n",
		"memory/pod/c/memory.limit_in_bytes":                    "10000\n",
		"memory/pod/c/memory.memsw.limit_in_bytes":              "9223372036854771712\n",
		"memory/pod/c/memory.soft_limit_in_bytes":               "9223372036854771712\n",
		"memory/pod/c/memory.kmem.usage_in_bytes":               "500\n",
		"memory/pod/c/memory.failcnt":                           "6\n",
		"memory/pod/c/memory.oom_control":                       "oom_kill_disable 0\nunder_oom 0\noom_kill 1\n",
		"memory/pod/c/memory.stat":                              "rss 1\ntotal_rss 4000\ntotal_cache 3000\ntotal_mapped_file 100\ntotal_swap 11\ntotal_dirty 12\ntotal_writeback 13\ntotal_inactive_file 2000\ntotal_active_file 1000\ntotal_workingset_refault_anon 14\ntotal_workingset_refault_file 15\ntotal_pgfault 18\ntotal_pgmajfault 19\n",
		"pids/pod/c/pids.current":                               "5\n",
		"pids/pod/c/pids.max":                                   "max\n",
		"blkio/pod/c/blkio.throttle.io_service_bytes_recursive": "8:0 Read 1\n8:0 Write 2\n8:0 Total 3\n253:1 Read 5\n253:1 Write 6\nTotal 14\n",
		"blkio/pod/c/blkio.throttle.io_serviced":                "8:0 Read 3\n8:0 Write 4\n253:1 Read 7\n253:1 Write 8\nTotal 22\n",
	}
)

// TestUsage reads the same usage from the files of both cgroup versions.
func TestUsage(t *testing.T) {
	want := Usage{
		CPU: CPUUsage{
			Total: 3 * time.Second, User: 2 * time.Second, System: time.Second,
			Periods: 7, ThrottledPeriods: 2, Throttled: 500 * time.Millisecond, BurstPeriods: 1, Burst: 100 * time.Microsecond,
		},
		Memory: MemoryUsage{
			Usage: 9000, Peak: 9500, Anon: 4000, Cache: 3000, Mapped: 100, Kernel: 500, Swap: 11, ActiveFile: 1000, InactiveFile: 2000, Dirty: 12, Writeback: 13,
			PageFaults: 18, MajorPageFaults: 19, OOMKills: 1, RefaultedAnon: 14, RefaultedFilePages: 15,
		},
		IO:      []DeviceIO{{8, 0, 1, 2, 3, 4}, {253, 1, 5, 6, 7, 8}},
		Threads: 5,
		Limits:  Limits{CPUQuota: 50000, CPUPeriod: 100000, CPUShares: 1024, Memory: 10000},
	}
	for name, files := range map[string]map[string]string{"v1": legacyUsage, "v2": unifiedUsage} {
		t.Run(name, func(t *testing.T) {
			root, want := t.TempDir(), want
			writeFiles(t, root, files)
			if name == "v1" {
				want.Memory.Failures = 6
			} else {
				want.Memory.High, want.Memory.Max, want.Memory.Scanned, want.Memory.Reclaimed = 3, 4, 16, 17
				want.Pressure = &Pressure{CPU: Stall{Some: StallTime{Total: 2 * time.Second, Avg10: 1.5}, Full: StallTime{Total: time.Second, Avg300: 0.25}}}
			}
			m, err := New(Config{Root: root}, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			r := m.Reader()
			defer r.Close()
			got, err := r.Usage("/pod/c", nil)
			if err != nil {
				t.Fatal(err)
			}
			if time.Since(got.At) > time.Minute {
				t.Errorf("read at %v", got.At)
			}
			got.At = want.At
			if !reflect.DeepEqual(*got, want) {
				t.Errorf("got %+v\nwant %+v", *got, want)
			}
			if w := got.Memory.WorkingSet(); w != 7000 {
				t.Errorf("working set %d", w)
			}
			if again, err := r.Usage("/pod/c", got); err != nil || !again.IsIdle(got) {
				t.Errorf("the second time: %v", err)
			} else if again.At = got.At; !reflect.DeepEqual(again, got) {
				t.Errorf("the second time %+v\nwant %+v", again, got)
			}
			for path, content := range files {
				writeFiles(t, root, map[string]string{path: strings.Replace(content, "nr_periods 7", "nr_periods 8", 1)})
			}
			if later, err := r.Usage("/pod/c", got); err != nil || later.CPU.Periods != 8 {
				t.Errorf("after a period in which nothing ran: %+v, %v", later, err)
			}
			if _, err := r.Usage("/pod/gone", nil); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("a missing cgroup: %v", err)
			}
		})
	}
}

// TestSwapLimit distinguishes a limit of 0 from none.
func TestSwapLimit(t *testing.T) {
	for name, c := range map[string]struct{ root, file, none string }{
		"v1": {"memory/cgroup.procs", "memory/pod/c/memory.memsw.limit_in_bytes", "9223372036854771712\n"},
		"v2": {"cgroup.controllers", "pod/c/memory.swap.max", "max\n"},
	} {
		for content, want := range map[string]swapLimit{c.none: {}, "0\n": {0, true}, "4096\n": {4096, true}} {
			root := t.TempDir()
			writeFiles(t, root, map[string]string{c.root: "", c.file: content})
			m, err := New(Config{Root: root}, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			r := m.Reader()
			if size, limited := r.SwapLimit("/pod/c"); size != want.bytes || limited != want.limited {
				t.Errorf("%s, %q: %d, %v", name, content, size, limited)
			}
			r.Close()
		}
	}
}

// swapLimit is what SwapLimit returns.
type swapLimit struct {
	bytes   uint64
	limited bool
}

// TestLateWrites checks that what the kernel writes after the processes have stopped counts as well.
func TestLateWrites(t *testing.T) {
	root := t.TempDir()
	writeFiles(t, root, unifiedUsage)
	m, err := New(Config{Root: root}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	r := m.Reader()
	defer r.Close()
	before, err := r.Usage("/pod/c", nil)
	if err != nil {
		t.Fatal(err)
	}
	writeFiles(t, root, map[string]string{"pod/c/io.stat": "8:0 rbytes=1 wbytes=4096 rios=3 wios=5\n"})
	if after, err := r.Usage("/pod/c", before); err != nil || len(after.IO) != 1 || after.IO[0].WriteBytes != 4096 {
		t.Errorf("%+v, %v", after, err)
	}
}

// TestNoIO checks that the descendants of a cgroup without accesses to disks are not asked for theirs, and others are.
func TestNoIO(t *testing.T) {
	root := t.TempDir()
	writeFiles(t, root, unifiedUsage)
	writeFiles(t, root, map[string]string{"pod/io.stat": "", "pod2/io.stat": "", "pod2c/io.stat": unifiedUsage["pod/c/io.stat"]})
	m, err := New(Config{Root: root}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	r := m.Reader()
	defer r.Close()
	for _, c := range []struct {
		path    string
		devices int
	}{{"/pod/c", 2}, {"/pod", 0}, {"/pod/c", 0}, {"/pod2", 0}, {"/pod2c", 2}} {
		if u, err := r.Usage(c.path, nil); err != nil || len(u.IO) != c.devices {
			t.Errorf("%s: %+v, %v, want %d devices", c.path, u, err, c.devices)
		}
	}
}

func TestWeights(t *testing.T) {
	for _, shares := range []int64{2, 10, 102, 1024, 2048, 100000, 262144} {
		back := int64(WeightToShares(uint64(SharesToWeight(shares))))
		if SharesToWeight(back) != SharesToWeight(shares) {
			t.Errorf("%d shares became %d", shares, back)
		}
	}
}

func TestUnreclaimable(t *testing.T) {
	for name, m := range map[string]MemoryUsage{
		"anonymous":         {Usage: 10, Anon: 10},
		"tmpfs and files":   {Usage: 90, Cache: 90, ActiveFile: 50, InactiveFile: 30},
		"file names, in v2": {Usage: 90, Kernel: 90, ReclaimableSlab: 80},
		"file names, in v1": {Usage: 90, Anon: 10},
	} {
		if got := m.Unreclaimable(); got != 10 {
			t.Errorf("%s: got %d, want 10", name, got)
		}
	}
}
