package pod

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/volume"
	"skiff/internal/metric"
)

// startBuckets are the same as upstream's.
var startBuckets = []float64{
	0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 360, 480, 600, 900, 1200, 1800, 2700, 3600,
}

var (
	descPods      = prometheus.NewDesc("kubelet_running_pods", "Number of pods that have a running pod sandbox", nil, nil)
	descRuns      = prometheus.NewDesc("kubelet_running_containers", "Number of containers currently running", []string{"container_state"}, nil)
	descVolumes   = prometheus.NewDesc("volume_manager_total_volumes", "Number of volumes in Volume Manager", []string{"plugin_name", "state"}, nil)
	descEvictions = prometheus.NewDesc("kubelet_evictions", "Cumulative number of pod evictions by eviction signal", []string{"eviction_signal"}, nil)
)

// durations are the metrics of what the manager does. Their names are upstream's.
type durations struct {
	starts, operations, relists, intervals, cgroups, resizes, deferrals *metric.Durations

	mu     sync.Mutex
	listed time.Time
}

func newDurations() *durations {
	return &durations{
		starts: metric.NewDurations("kubelet_pod_start_duration_seconds",
			"Duration in seconds from kubelet seeing a pod for the first time to the pod starting to run", startBuckets),
		operations: metric.NewDurations("kubelet_pod_worker_duration_seconds",
			"Duration in seconds of a step to create, sync or terminate a pod.", prometheus.DefBuckets, "operation_type"),
		relists: metric.NewDurations("kubelet_pleg_relist_duration_seconds", "Duration in seconds for relisting pods in PLEG.", prometheus.DefBuckets),
		intervals: metric.NewDurations("kubelet_pleg_relist_interval_seconds",
			"Interval in seconds between relisting in PLEG. It is long, because changes are reported by events.", prometheus.DefBuckets),
		cgroups: metric.NewDurations("kubelet_cgroup_manager_duration_seconds",
			"Duration in seconds for cgroup manager operations. Broken down by method.", prometheus.DefBuckets, "operation_type"),
		resizes: metric.NewDurations("kubelet_pod_resize_duration_milliseconds", "Duration in milliseconds of an attempt to resize a pod.", resizeBuckets, "success"),
		deferrals: metric.NewDurations("kubelet_pod_deferred_resize_duration_seconds",
			"Duration in seconds for which a resize was deferred.", deferralBuckets, "resolution", "priority_bucket"),
	}
}

func (d *durations) all() []*metric.Durations {
	return []*metric.Durations{d.starts, d.operations, d.relists, d.intervals, d.cgroups, d.resizes, d.deferrals}
}

// started records how long a pod took to start. Pods that were already running when they were first
// seen are ignored, because an earlier kubelet process started them.
func (d *durations) started(before, now *snapshot, seen time.Time) {
	if before != nil && before.status.Phase == corev1.PodPending && now.status.Phase == corev1.PodRunning {
		d.starts.Observe(time.Since(seen))
	}
}

// relisted records a list of all pods in the runtime.
func (d *durations) relisted(began time.Time) {
	d.relists.Observe(time.Since(began))
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.listed.IsZero() {
		d.intervals.Observe(began.Sub(d.listed))
	}
	d.listed = began
}

// countVolumes adds the numbers of volumes that the pod needs and has, by plugin and state.
func (s *snapshot) countVolumes(m *volume.Manager, volumes map[[2]string]int) {
	if s.pod == nil || !s.admitted || s.done {
		return
	}
	for i := range s.pod.Spec.Volumes {
		plugin := m.PluginName(s.pod.UID, &s.pod.Spec.Volumes[i])
		volumes[[2]string{plugin, "desired_state_of_world"}]++
		if s.setUp {
			volumes[[2]string{plugin, "actual_state_of_world"}]++
		}
	}
}

// operationType returns what the operation is for, in upstream's words.
func (w *worker) operationType(name string) string {
	switch {
	case name == opTeardown || name == opDelete:
		return "terminated"
	case w.status.Phase == corev1.PodRunning:
		return "sync"
	}
	return "create"
}

// Describe implements prometheus.Collector.
func (*Manager) Describe(ch chan<- *prometheus.Desc) {
	ch <- descPods
	ch <- descRuns
	ch <- descEvictions
	ch <- descTerminations
	ch <- descVolumes
	describeSandboxStarts(ch)
	describeResizes(ch)
	for _, d := range newDurations().all() {
		d.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (m *Manager) Collect(ch chan<- prometheus.Metric) {
	pods, containers := 0, 0
	volumes := map[[2]string]int{}
	m.eachWorker(func(w *worker) {
		s := w.snapshot.Load()
		if s == nil {
			return
		}
		if s.sandbox != "" {
			pods++
		}
		for _, c := range s.containers {
			if c.running {
				containers++
			}
		}
		s.countVolumes(m.cfg.Volumes, volumes)
	})
	ch <- metric.Gauge(descPods, float64(pods))
	ch <- metric.Gauge(descRuns, float64(containers), "running")
	m.evictions.mu.Lock()
	for signal, n := range m.evictions.signals {
		ch <- metric.Counter(descEvictions, n, signal)
	}
	m.evictions.mu.Unlock()
	m.terminations.collect(ch)
	m.sandboxStarts.collect(ch)
	m.collectResizes(ch)
	for labels, n := range volumes {
		ch <- metric.Gauge(descVolumes, float64(n), labels[0], labels[1])
	}
	for _, d := range m.durations.all() {
		d.Collect(ch)
	}
}
