package cgroup

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	corev1 "k8s.io/api/core/v1"
)

// GrowPod raises those CPU and memory limits of a pod's cgroup that are lower than the pod's. It comes before the resize of the
// pod's containers.
func (m *Manager) GrowPod(pod *corev1.Pod, qos corev1.PodQOSClass) error {
	cg, want := m.PodPath(pod.UID, qos), m.podResources(pod, qos)
	read := m.Reader()
	defer read.Close()
	var has Limits
	if m.unified {
		has = read.limitsV2(cg)
	} else {
		has = read.limitsV1(cg)
	}
	exceeds := func(want int64, has uint64) bool { return has != 0 && (want <= 0 || uint64(want) > has) }
	var errs []error
	if exceeds(want.CPUQuota, has.CPUQuota) {
		errs = append(errs, m.setQuota(cg, want.CPUQuota))
	}
	if exceeds(want.Memory, has.Memory) {
		errs = append(errs, m.setMemory(cg, want.Memory))
	}
	return errors.Join(errs...)
}

// ResizePod gives a pod's cgroup the pod's CPU and memory. It comes after the resize of the pod's containers: cgroup v1 refuses
// a quota below that of a child.
func (m *Manager) ResizePod(pod *corev1.Pod, qos corev1.PodQOSClass) error {
	cg, want := m.PodPath(pod.UID, qos), m.podResources(pod, qos)
	if !m.unified {
		m.liftUnusedQuotas(cg)
	}
	return errors.Join(m.apply(cg, Resources{CPUShares: want.CPUShares}), m.setQuota(cg, want.CPUQuota), m.setMemory(cg, want.Memory))
}

// liftUnusedQuotas removes the quotas of containers that have exited. CRI-O keeps their cgroups.
func (m *Manager) liftUnusedQuotas(pod string) {
	entries, _ := os.ReadDir(m.Dir("cpu", pod)) // then there are none
	for _, e := range entries {
		if e.IsDir() && len(m.Processes(pod, e.Name())) == 0 {
			_ = m.setQuota(pod+"/"+e.Name(), 0) // it may be gone by now
		}
	}
}

// LimitPods sets the limit for the memory of all pods together, in bytes.
func (m *Manager) LimitPods(memory int64) error { return m.setMemory(m.kubePods, memory) }

// setQuota sets the CPU time for each DefaultPeriod, 0 for no limit.
func (m *Manager) setQuota(cg string, quota int64) error {
	switch dir := m.Dir("cpu", cg); {
	case dir == "":
		return nil
	case m.unified:
		return write(dir, "cpu.max", fmt.Sprintf("%s %d", m.limitText(quota), DefaultPeriod))
	default:
		return write(dir, "cpu.cfs_quota_us", m.limitText(quota))
	}
}

// setMemory sets the limit in bytes, 0 for none.
func (m *Manager) setMemory(cg string, limit int64) error {
	switch dir := m.Dir("memory", cg); {
	case dir == "":
		return nil
	case m.unified:
		return write(dir, "memory.max", m.limitText(limit))
	default:
		return write(dir, "memory.limit_in_bytes", m.limitText(limit))
	}
}

func (m *Manager) limitText(limit int64) string {
	switch {
	case limit > 0:
		return strconv.FormatInt(limit, 10)
	case m.unified:
		return "max"
	}
	return "-1"
}

// Needed is the memory that a lower limit cannot take away without harm: the working set, and what has yet to be written.
func (m *MemoryUsage) Needed() uint64 { return min(m.WorkingSet()+m.Dirty+m.Writeback, m.Usage) }
