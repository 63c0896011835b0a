package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"skiff/internal/kube/quantity"
)

const (
	minShares      = 2
	maxShares      = 262144
	sharesPerCPU   = 1024
	minQuota       = 1000
	DefaultPeriod  = 100000
	milliCPUPerCPU = 1000
)

// NoQuota removes a CPU quota. Containers with CPUs of their own cannot use more anyway, and the kernel would throttle
// them now and then because it counts inexactly.
const NoQuota = -1

// Resources are the limits of a cgroup. A zero value keeps the kernel's default.
type Resources struct {
	// CPUShares is the CPU weight in cgroup v1 shares (1024 per CPU).
	CPUShares int64
	// CPUQuota and CPUPeriod limit the CPU time, in microseconds.
	CPUQuota, CPUPeriod int64
	// Memory is the limit in bytes.
	Memory int64
	// PIDs is the maximum number of processes and threads.
	PIDs int64
	// Hugepages are limits in bytes by page size ("2MB"). If the map is nil, no limits are set.
	// Otherwise, page sizes that are not in the map are forbidden.
	Hugepages map[string]int64
}

// MilliCPUToShares converts a CPU request to cgroup v1 shares.
func MilliCPUToShares(milliCPU int64) int64 {
	return min(max(milliCPU*sharesPerCPU/milliCPUPerCPU, minShares), maxShares)
}

// MilliCPUToQuota converts a CPU limit to a quota for the given period, both in microseconds. 0
// means no limit.
func MilliCPUToQuota(milliCPU, period int64) int64 {
	if milliCPU == 0 {
		return 0
	}
	return max(milliCPU*period/milliCPUPerCPU, minQuota)
}

// SharesToWeight converts cgroup v1 shares [2..262144] to a cgroup v2 weight [1..10000]. The
// default of 1024 shares corresponds to the default weight of 100. runc and crun have used the same
// formula since 2025.
func SharesToWeight(shares int64) int64 {
	switch {
	case shares == 0:
		return 0
	case shares <= minShares:
		return 1
	case shares >= maxShares:
		return 10000
	}
	l := math.Log2(float64(shares))
	return int64(math.Ceil(math.Pow(10, (l*l+125*l)/612.0-7.0/34.0)))
}

// WeightToShares is the inverse of SharesToWeight. Several shares have the same weight, it returns the highest.
func WeightToShares(weight uint64) uint64 {
	if weight == 0 {
		return 0
	}
	c := 612 * (math.Log10(float64(weight)) + 7.0/34.0)
	shares := math.Exp2((math.Sqrt(125*125+4*c) - 125) / 2)
	return uint64(min(max(math.Floor(shares+1e-6), minShares), maxShares))
}

// PodResources returns the limits of a pod's cgroup. CPU and memory are limited only if every
// container has a limit, or the pod itself (KEP-2837).
func PodResources(pod *corev1.Pod, qos corev1.PodQOSClass) Resources {
	requests := resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{})
	limits := resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{})
	cpuLimited, memoryLimited := AllLimited(pod)
	if qos == corev1.PodQOSBestEffort {
		return Resources{CPUShares: minShares, Hugepages: HugepageLimits(requests)}
	}
	r := Resources{CPUShares: MilliCPUToShares(requests.Cpu().MilliValue()), Hugepages: HugepageLimits(requests)}
	if cpuLimited {
		r.CPUPeriod = DefaultPeriod
		r.CPUQuota = MilliCPUToQuota(limits.Cpu().MilliValue(), DefaultPeriod)
	}
	if memoryLimited {
		r.Memory = limits.Memory().Value()
	}
	return r
}

// AllLimited reports whether the CPU and the memory of the whole pod are limited.
func AllLimited(pod *corev1.Pod) (cpu, memory bool) {
	cpu, memory = true, true
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			limits := containers[i].Resources.Limits
			cpu = cpu && !limits.Cpu().IsZero()
			memory = memory && !limits.Memory().IsZero()
		}
	}
	if r := pod.Spec.Resources; r != nil {
		cpu = cpu || !r.Limits.Cpu().IsZero()
		memory = memory || !r.Limits.Memory().IsZero()
	}
	return cpu, memory
}

// HugepageLimits returns the huge pages in a list by the kernel's names of their sizes.
func HugepageLimits(list corev1.ResourceList) map[string]int64 {
	out := map[string]int64{}
	for name, quantity := range list {
		if size, ok := strings.CutPrefix(string(name), corev1.ResourceHugePagesPrefix); ok {
			if name, err := HugepageName(size); err == nil {
				out[name] = quantity.Value()
			}
		}
	}
	return out
}

// HugepageName returns the kernel's name for a page size, for example "2MB" for "2Mi".
func HugepageName(size string) (string, error) {
	q, err := quantity.Parse(size)
	if err != nil {
		return "", fmt.Errorf("hugepage size %q: %w", size, err)
	}
	n := q.Value()
	for _, unit := range []string{"B", "KB", "MB", "GB", "TB"} {
		if n < 1024 {
			return strconv.FormatInt(n, 10) + unit, nil
		}
		n /= 1024
	}
	return "", fmt.Errorf("hugepage size %q is too large", size)
}

// apply writes r to the cgroup's files. Missing files are ignored, because the kernel may lack a
// controller.
func (m *Manager) apply(cg string, r Resources) error {
	if m.unified {
		return m.applyV2(cg, r)
	}
	var errs []error
	set := func(controller, file string, value int64) {
		if dir := m.Dir(controller, cg); dir != "" && value != 0 {
			errs = append(errs, write(dir, file, strconv.FormatInt(value, 10)))
		}
	}
	set("cpu", "cpu.shares", r.CPUShares)
	set("cpu", "cpu.cfs_period_us", r.CPUPeriod)
	set("cpu", "cpu.cfs_quota_us", r.CPUQuota)
	set("memory", "memory.limit_in_bytes", r.Memory)
	set("pids", "pids.max", r.PIDs)
	if dir := m.Dir("hugetlb", cg); dir != "" && r.Hugepages != nil {
		errs = append(errs, setHugepages(dir, "limit_in_bytes", r.Hugepages))
	}
	return errors.Join(errs...)
}

func (m *Manager) applyV2(cg string, r Resources) error {
	dir := filepath.Join(m.root, cg)
	var errs []error
	if r.CPUShares != 0 {
		errs = append(errs, write(dir, "cpu.weight", strconv.FormatInt(SharesToWeight(r.CPUShares), 10)))
	}
	if r.CPUQuota != 0 {
		errs = append(errs, write(dir, "cpu.max", fmt.Sprintf("%s %d", m.limitText(r.CPUQuota), r.CPUPeriod)))
	}
	if r.Memory != 0 {
		errs = append(errs, write(dir, "memory.max", strconv.FormatInt(r.Memory, 10)))
	}
	if r.PIDs != 0 {
		errs = append(errs, write(dir, "pids.max", strconv.FormatInt(r.PIDs, 10)))
	}
	if r.Hugepages != nil {
		errs = append(errs, setHugepages(dir, "max", r.Hugepages))
	}
	return errors.Join(errs...)
}

// setHugepages sets a limit for every page size that the kernel supports. It limits the use of pages, and
// also their reservation (rsvd): a program that may reserve pages but not use them is killed with SIGBUS
// when it touches them. If it cannot reserve them, mmap fails, and programs use normal pages.
func setHugepages(dir, limit string, limits map[string]int64) error {
	files, err := filepath.Glob(filepath.Join(dir, "hugetlb.*."+limit))
	if err != nil {
		return fmt.Errorf("cgroup: %w", err)
	}
	var errs []error
	for _, file := range files {
		// hugetlb.2MB.max or hugetlb.2MB.rsvd.max
		size, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(file), "hugetlb."), ".")
		errs = append(errs, write(dir, filepath.Base(file), strconv.FormatInt(limits[size], 10)))
	}
	return errors.Join(errs...)
}

// HugepageSizes returns the kernel's names of the page sizes that the machine supports, sorted.
func HugepageSizes() []string { return hugepageSizes("/sys/kernel/mm/hugepages") }

func hugepageSizes(dir string) []string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil // the kernel has no huge pages
	}
	var sizes []string
	for _, e := range entries {
		kb, ok := strings.CutPrefix(e.Name(), "hugepages-")
		if !ok {
			continue
		}
		if size, err := HugepageName(strings.TrimSuffix(kb, "kB") + "Ki"); err == nil {
			sizes = append(sizes, size)
		}
	}
	slices.Sort(sizes)
	return sizes
}

// LimitsHugepages reports whether the kernel can limit the huge pages of a cgroup. Many kernels for ARM boxes have huge pages, but
// not this controller, and containerd would log a warning for each container with such a limit.
func (m *Manager) LimitsHugepages() bool {
	if !m.unified {
		return m.dirs["hugetlb"] != ""
	}
	files, err := filepath.Glob(filepath.Join(m.root, m.kubePods, "hugetlb.*"))
	return err == nil && len(files) > 0
}

// LimitsMemory reports whether the kernel has the memory controller. Raspberry Pi OS boots without it.
func (m *Manager) LimitsMemory() bool { return !slices.Contains(m.missing, "memory") }

// LimitsCPU reports whether the kernel has the cpu controller, and its quotas. The kernels of many boards lack
// CONFIG_CFS_BANDWIDTH.
func (m *Manager) LimitsCPU() (shares, quota bool) {
	has := func(file string) bool { return exists(filepath.Join(m.Dir("cpu", m.kubePods), file)) }
	shares = !slices.Contains(m.missing, "cpu")
	return shares, shares && (has("cpu.max") || has("cpu.cfs_quota_us") || !has("cgroup.procs"))
}

// LimitsSwap reports whether the kernel can limit the swap space of a cgroup.
func (m *Manager) LimitsSwap() bool {
	file := filepath.Join(m.dirs["memory"], "memory.memsw.limit_in_bytes")
	if m.unified {
		file = filepath.Join(m.root, m.kubePods, "memory.swap.max") // the root has no such file
	}
	_, err := os.Stat(file)
	return err == nil
}

// write writes a value to a file. It does nothing if the file does not exist.
func write(dir, file, value string) error {
	name := filepath.Join(dir, file)
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_TRUNC, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cgroup: %w", err)
	}
	defer f.Close()
	if _, err := f.WriteString(value); err != nil {
		return fmt.Errorf("cgroup: write %q to %s: %w", value, name, err)
	}
	return nil
}
