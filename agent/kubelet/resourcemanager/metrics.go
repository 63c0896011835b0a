package resourcemanager

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric"
)

// The boundaries at which resources are aligned.
const (
	physicalCPU = "physical_cpu"
	numaNode    = "numa_node"
	uncoreCache = "uncore_cache"
)

// attempts counts how often something was tried, and how often it failed.
type attempts struct{ all, failed uint64 }

func (a *attempts) count(ok bool) {
	a.all++
	if !ok {
		a.failed++
	}
}

type alignment struct{ scope, boundary string }

// metrics are the counters. The manager's lock guards them.
type metrics struct {
	cpus, memory, admissions attempts
	// milliseconds are the durations of admissions, in upstream's unit.
	milliseconds metric.Histogram
	alignments   map[alignment]*attempts
}

func newMetrics() metrics {
	return metrics{
		milliseconds: metric.NewHistogram(prometheus.ExponentialBuckets(0.05, 2, 15)),
		alignments: map[alignment]*attempts{
			{"container", physicalCPU}: {}, {"container", uncoreCache}: {}, {"container", numaNode}: {}, {"pod", numaNode}: {},
		},
	}
}

func (m *metrics) admitted(took time.Duration, err error) {
	m.admissions.count(err == nil)
	m.milliseconds.Observe(took * 1000)
}

func (m *metrics) aligned(podScope bool, boundary string, ok bool) {
	scope := "container"
	if podScope {
		scope = "pod"
	}
	m.alignments[alignment{scope, boundary}].count(ok)
}

// describe creates a description when it is needed, because most nodes have no Manager.
func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("kubelet_"+name, help, labels, nil)
}

// Describe implements prometheus.Collector.
func (m *Manager) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, ch) }

// Collect implements prometheus.Collector.
func (m *Manager) Collect(ch chan<- prometheus.Metric) {
	for _, one := range m.collect() {
		ch <- one
	}
}

func (m *Manager) collect() []prometheus.Metric {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := &m.metrics
	out := []prometheus.Metric{
		metric.Counter(describe("cpu_manager_pinning_requests_total", "Containers that asked for CPUs of their own."), c.cpus.all),
		metric.Counter(describe("cpu_manager_pinning_errors_total", "Containers that could not get CPUs of their own."), c.cpus.failed),
		metric.Counter(describe("memory_manager_pinning_requests_total", "Containers that asked for memory on certain NUMA nodes."), c.memory.all),
		metric.Counter(describe("memory_manager_pinning_errors_total", "Containers that could not get memory on certain NUMA nodes."), c.memory.failed),
		metric.Counter(describe("topology_manager_admission_requests_total", "Attempts to give a pod CPUs, memory or aligned devices."), c.admissions.all),
		metric.Counter(describe("topology_manager_admission_errors_total", "Attempts to give a pod CPUs, memory or aligned devices that failed."), c.admissions.failed),
		c.milliseconds.Metric(describe("topology_manager_admission_duration_ms", "Milliseconds that it took to give a pod CPUs, memory and devices.")),
	}
	aligned := describe("container_aligned_compute_resources_count", "Allocations that were aligned at a boundary.", "scope", "boundary")
	failed := describe("container_aligned_compute_resources_failure_count", "Allocations that failed because they could not be aligned.", "scope", "boundary")
	for at, n := range c.alignments {
		out = append(out, metric.Counter(aligned, n.all-n.failed, at.scope, at.boundary), metric.Counter(failed, n.failed, at.scope, at.boundary))
	}
	if m.cpu == nil {
		return out
	}
	taken := m.taken()
	out = append(out,
		metric.Gauge(describe("cpu_manager_exclusive_cpu_allocation_count", "CPUs that containers have for themselves."), float64(taken.Size())),
		metric.Gauge(describe("cpu_manager_shared_pool_size_millicores", "CPUs that are neither reserved nor taken, in thousandths."), float64(1000*m.cpu.Allocatable().Difference(taken).Size())),
	)
	perNode, counts := describe("cpu_manager_allocation_per_numa", "CPUs that containers have for themselves, by NUMA node.", "numa_node"), m.cpu.PerNode(taken)
	for _, node := range m.cfg.Machine.Nodes {
		out = append(out, metric.Gauge(perNode, float64(counts[node.ID]), strconv.Itoa(node.ID)))
	}
	return out
}
