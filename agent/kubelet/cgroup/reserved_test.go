package cgroup

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// newUnified returns a manager for a cgroup v2 tree with these cgroups.
func newUnified(t *testing.T, cfg Config, cgroups ...string) (*Manager, string) {
	t.Helper()
	cfg.Root = t.TempDir()
	for _, cg := range cgroups {
		if err := os.MkdirAll(filepath.Join(cfg.Root, cg), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	touch(t, cfg.Root, append([]string{"cgroup.procs", "memory.min"}, unifiedFiles...), map[string]string{"cgroup.controllers": "cpu"})
	m, err := New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return m, cfg.Root
}

func TestReserved(t *testing.T) {
	m, root := newUnified(t, Config{Name: "box/kubepods"}, "system.slice", "box/kubepods/burstable")
	r := Resources{CPUShares: 1024, Memory: 1 << 20, PIDs: 100}
	for cg, want := range map[string]string{"/": "overlaps", "box": "overlaps", "/box/kubepods/burstable": "overlaps", "/../user.slice": "no cgroup /user.slice"} {
		if err := m.CheckReserved(cg, r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", cg, err, want)
		}
	}
	if err := m.CheckReserved("system.slice", r); err != nil {
		t.Fatal(err)
	}
	if err := m.LimitReserved("system.slice", r); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{"cpu.weight": "100", "memory.max": "1048576", "memory.min": "1048576", "pids.max": "100", "cpu.max": "", "../cgroup.subtree_control": "+cpu"} {
		if got := read(t, root, "system.slice", file); got != want {
			t.Errorf("%s = %q, want %q", file, got, want)
		}
	}
}

func TestCpuset(t *testing.T) {
	m, root := newUnified(t, Config{})
	if _, _, err := m.Cpuset(); err == nil {
		t.Error("no error without the controller")
	}
	touch(t, root, []string{"cpuset.cpus.effective", "cpuset.mems.effective"}, map[string]string{"cpuset.cpus.effective": "2-5\n", "cpuset.mems.effective": "1\n"})
	if cpus, mems, err := m.Cpuset(); cpus.String() != "2-5" || mems.String() != "1" || err != nil {
		t.Errorf("got %s, %s, %v", cpus, mems, err)
	}
}

func TestNoQuotaForExclusiveCPUs(t *testing.T) {
	m, root := newUnified(t, Config{HasExclusiveCPUs: func(*corev1.Pod) bool { return true }}, "kubepods/podu1")
	if err := m.EnsurePod(testPod(), corev1.PodQOSGuaranteed); err != nil {
		t.Fatal(err)
	}
	before := read(t, root, "kubepods/podu1/cpu.max")
	if err := m.ResizePod(testPod(), corev1.PodQOSGuaranteed); err != nil {
		t.Fatal(err)
	}
	if after := read(t, root, "kubepods/podu1/cpu.max"); before != "max 100000" || after != before {
		t.Errorf("cpu.max = %q, and %q after a resize", before, after)
	}
}
