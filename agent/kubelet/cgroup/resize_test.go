package cgroup

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// TestResizeLegacy checks that limits are only raised before the containers are resized, and lowered afterwards.
func TestResizeLegacy(t *testing.T) {
	root, pod, qos := t.TempDir(), testPod(), corev1.PodQOSBurstable
	for _, controller := range []string{"cpu", "memory"} {
		if err := os.MkdirAll(filepath.Join(root, controller, "kubepods/burstable/podu1"), 0o755); err != nil {
			t.Fatal(err)
		}
		touch(t, filepath.Join(root, controller), legacyFiles[controller], nil)
	}
	m, err := New(Config{Root: root}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	step := func(do func(*corev1.Pod, corev1.PodQOSClass) error, want string) {
		t.Helper()
		if err := do(pod, qos); err != nil {
			t.Fatal(err)
		}
		cpu, memory := m.Dir("cpu", m.PodPath(pod.UID, qos)), m.Dir("memory", m.PodPath(pod.UID, qos))
		got := strings.Join([]string{read(t, cpu, "cpu.shares"), read(t, cpu, "cpu.cfs_quota_us"), read(t, memory, "memory.limit_in_bytes")}, " ")
		if got != want {
			t.Errorf("shares, quota and memory are %s, want %s", got, want)
		}
	}
	step(m.EnsurePod, "512 150000 134217728")

	r := pod.Spec.Containers[1].Resources
	r.Requests[corev1.ResourceCPU], r.Limits[corev1.ResourceCPU] = resource.MustParse("750m"), resource.MustParse("2")
	r.Limits[corev1.ResourceMemory] = resource.MustParse("32Mi")
	step(m.GrowPod, "512 250000 134217728")
	step(m.ResizePod, "1024 250000 100663296")

	r.Limits[corev1.ResourceCPU], r.Limits[corev1.ResourceMemory] = resource.MustParse("1"), resource.MustParse("0")
	step(m.GrowPod, "1024 250000 -1")
	children := map[string]map[string]string{"crio-exited": {"cpu.cfs_quota_us": "200000"}, "crio-running": {"cpu.cfs_quota_us": "100000", "cgroup.procs": "7"}}
	dir := m.Dir("cpu", m.PodPath(pod.UID, qos))
	for child, files := range children {
		for name, text := range files {
			if err := errors.Join(os.MkdirAll(filepath.Join(dir, child), 0o755), os.WriteFile(filepath.Join(dir, child, name), []byte(text), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
	}
	step(m.ResizePod, "1024 150000 -1")
	if got := read(t, dir, "crio-exited/cpu.cfs_quota_us") + " " + read(t, dir, "crio-running/cpu.cfs_quota_us"); got != "-1 100000" {
		t.Errorf("an exited and a running container have the quotas %s", got)
	}
}
