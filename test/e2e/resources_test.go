package e2e

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"k8s.io/utils/cpuset"

	"skiff/test/e2e/host"
)

// TestExclusiveCPU gives a pod a CPU of its own, which another pod has to leave. The server is killed in between.
func TestExclusiveCPU(t *testing.T) {
	t.Parallel()
	h := host.New(t, host.Config{})
	flags := []string{"--cpu-manager-policy=static", "--kube-reserved=cpu=100m", "--memory-manager-policy=Static", "--topology-manager-policy=single-numa-node"}
	h.Start(flags...)
	if h.Kubectl("get", "nodes", "-o", "jsonpath={.items[0].status.capacity.cpu}") == "1" {
		t.Skip("the only CPU is reserved")
	}
	h.ImportBox()
	cpus := func(pod string) cpuset.CPUSet {
		t.Helper()
		set, err := cpuset.Parse(strings.TrimSpace(h.Kubectl("exec", pod, "--", "awk", "/Cpus_allowed_list/ {print $2}", "/proc/1/status")))
		if err != nil {
			t.Fatal(err)
		}
		return set
	}
	run := func(pod, limit string) cpuset.CPUSet {
		t.Helper()
		applyFile(t, h, "testdata/resources/pod.yaml", "NAME", pod, "CPUS", limit)
		h.Kubectl("wait", "--for=condition=Ready", "pod/"+pod, "--timeout=60s")
		return cpus(pod)
	}
	all, own := run("shared", "500m"), run("pinned", "1")
	shares := func(want cpuset.CPUSet) {
		t.Helper()
		eventually(t, "the shared pool is "+want.String(), func() error {
			if got := cpus("shared"); !got.Equals(want) {
				return fmt.Errorf("it is %s", got)
			}
			return nil
		})
	}
	if own.Size() != 1 || !own.IsSubsetOf(all) {
		t.Fatalf("the pod has the CPUs %s of %s", own, all)
	}
	shares(all.Difference(own))
	for pod, want := range map[string]string{"shared": "50000", "pinned": "max"} {
		quota := h.Kubectl("exec", pod, "--", "sh", "-c", "cd /sys/fs/cgroup; cat cpu.max 2>/dev/null || sed s/-1/max/ cpu/cpu.cfs_quota_us")
		if strings.Fields(quota)[0] != want {
			t.Errorf("the quota of %s is %s, want %s", pod, quota, want)
		}
	}

	h.Kubectl("patch", "pod", "pinned", "--subresource=resize", "--patch", `{"spec":{"containers":[{"name":"main","resources":{"requests":{"cpu":"500m"},"limits":{"cpu":"500m"}}}]}}`)
	h.Kubectl("wait", `--for=jsonpath={.status.conditions[?(@.type=="PodResizePending")].reason}=Infeasible`, "pod/pinned", "--timeout=60s")

	h.Kill()
	h.Start(flags...)
	if late := run("late", "100m"); !late.Equals(all.Difference(own)) || !cpus("pinned").Equals(own) {
		t.Errorf("after the restart, a new pod has the CPUs %s, and the pinned one %s instead of %s", late, cpus("pinned"), own)
	}
	h.Kubectl("delete", "pod", "pinned")
	shares(all)
	t.Run("huge pages", func(t *testing.T) { useHugePages(t, h) })
}

// useHugePages runs a pod with huge pages if the machine has some. Tests must not take them from its memory.
func useHugePages(t *testing.T, h *host.Host) {
	text, _ := os.ReadFile("/sys/kernel/mm/hugepages/hugepages-2048kB/free_hugepages")
	if free, _ := strconv.Atoi(strings.TrimSpace(string(text))); free < 2 {
		t.Skip("this machine has no free huge pages, set vm.nr_hugepages")
	}
	applyFile(t, h, "testdata/resources/hugepages.yaml")
	h.Kubectl("wait", "--for=condition=Ready", "pod/huge", "--timeout=60s")
	if got := h.Kubectl("exec", "huge", "--", "sh", "-c", "fallocate -l 4194304 /pages/a && stat -c '%b' /pages/a && grep -c '/pages hugetlbfs' /proc/mounts && echo $PAGES"); got != "8192\n1\n4\n" {
		t.Errorf("blocks of the file, mounts, and the limit in MiB: %q", got)
	}
}
