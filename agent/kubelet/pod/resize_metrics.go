package pod

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/metric"
)

var (
	descRequestedResizes = prometheus.NewDesc("kubelet_container_requested_resizes_total",
		"Number of requested changes of a container's request or limit.", []string{"resource", "requirement", "operation"}, nil)
	descInfeasibleResizes = prometheus.NewDesc("kubelet_pod_infeasible_resizes_total", "Number of resizes that the node can never accept.", []string{"reason_detail"}, nil)
	descAcceptedResizes   = prometheus.NewDesc("kubelet_pod_deferred_accepted_resizes_total", "Number of deferred resizes that were accepted.", []string{"retry_trigger"}, nil)
	descPendingResizes    = prometheus.NewDesc("kubelet_pod_pending_resizes", "Number of pods whose resize is deferred or infeasible.", []string{"reason", "priority_bucket"}, nil)
	descRunningResizes    = prometheus.NewDesc("kubelet_pod_in_progress_resizes", "Number of pods whose resize is in progress.", nil, nil)
)

// The buckets are the same as upstream's: in milliseconds for resizes, in seconds for their deferral.
var (
	resizeBuckets   = []float64{10, 50, 100, 500, 1000, 2000, 5000, 10000, 20000, 30000, 60000, 120000, 300000, 600000}
	deferralBuckets = []float64{5, 10, 15, 20, 30, 45, 60, 90, 120, 150, 180, 300, 600, 1200, 1800, 3600}
)

// observeResize records an attempt to resize a pod. The histogram counts seconds, but this metric has milliseconds.
func (d *durations) observeResize(took time.Duration, success bool) {
	d.resizes.Observe(1000*took, strconv.FormatBool(success))
}

// resizeCounts are the counters of resizes.
type resizeCounts struct {
	mu     sync.Mutex
	counts map[resizeSeries]uint64
}

type resizeSeries struct {
	desc *prometheus.Desc
	// labels are the values, separated by spaces.
	labels string
}

func (r *resizeCounts) count(desc *prometheus.Desc, labels ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[resizeSeries]uint64{}
	}
	r.counts[resizeSeries{desc, strings.Join(labels, " ")}]++
}

// countRequests counts the requests and limits that differ between two versions of a pod.
func (r *resizeCounts) countRequests(before, now *corev1.Pod) {
	count := func(name corev1.ResourceName, requirement string, before, now corev1.ResourceList) {
		switch from, to := amount(name, before), amount(name, now); {
		case from == to:
		case from == 0:
			r.count(descRequestedResizes, string(name), requirement, "add")
		case to == 0:
			r.count(descRequestedResizes, string(name), requirement, "remove")
		case to < from:
			r.count(descRequestedResizes, string(name), requirement, "decrease")
		default:
			r.count(descRequestedResizes, string(name), requirement, "increase")
		}
	}
	old := newAllocation(before).Containers
	for c := range resizable(now) {
		for _, name := range resizableResources {
			count(name, "requests", old[c.Name].Requests, c.Resources.Requests)
			count(name, "limits", old[c.Name].Limits, c.Resources.Limits)
		}
	}
}

func describeResizes(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descRequestedResizes, descInfeasibleResizes, descAcceptedResizes, descPendingResizes, descRunningResizes} {
		ch <- d
	}
}

func (m *Manager) collectResizes(ch chan<- prometheus.Metric) {
	pending, running := map[[2]string]int{}, 0
	m.eachWorker(func(w *worker) {
		s := w.snapshot.Load()
		if s == nil {
			return
		}
		if c := findCondition(&s.status, corev1.PodResizePending); c != nil && slices.Contains([]string{corev1.PodReasonDeferred, corev1.PodReasonInfeasible}, c.Reason) {
			pending[[2]string{strings.ToLower(c.Reason), priorityBucket(s.pod)}]++
		}
		if findCondition(&s.status, corev1.PodResizeInProgress) != nil {
			running++
		}
	})
	for labels, n := range pending {
		ch <- metric.Gauge(descPendingResizes, float64(n), labels[0], labels[1])
	}
	ch <- metric.Gauge(descRunningResizes, float64(running))
	m.resizes.mu.Lock()
	defer m.resizes.mu.Unlock()
	for series, n := range m.resizes.counts {
		ch <- metric.Counter(series.desc, n, strings.Fields(series.labels)...)
	}
}

// priorityBucket returns upstream's name for the range that the pod's priority is in.
func priorityBucket(pod *corev1.Pod) string {
	switch p := ptr.Deref(pod.Spec.Priority, 0); {
	case p >= 2_000_000_000:
		return "system-critical"
	case p >= 100_000:
		return "high"
	case p > 0:
		return "medium"
	case p == 0:
		return "normal"
	case p > -1000:
		return "low"
	}
	return "very-low"
}
