package pod

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/metric"
)

var (
	descStarted     = prometheus.NewDesc("kubelet_started_pods_total", "Cumulative number of pods started.", nil, nil)
	descStartErrors = prometheus.NewDesc("kubelet_started_pods_errors_total", "Cumulative number of errors when starting pods.", nil, nil)

	descUserNSStarted     = prometheus.NewDesc("kubelet_started_user_namespaced_pods_total", "Cumulative number of pods with user namespaces started.", nil, nil)
	descUserNSStartErrors = prometheus.NewDesc("kubelet_started_user_namespaced_pods_errors_total",
		"Cumulative number of errors when starting pods with user namespaces.", nil, nil)
)

// sandboxStarts counts the attempts to create sandboxes.
type sandboxStarts struct{ all, userNamespaced attempts }

type attempts struct{ total, failed atomic.Uint64 }

func (s *sandboxStarts) add(pod *corev1.Pod, err error) {
	s.all.add(err)
	if !ptr.Deref(pod.Spec.HostUsers, true) {
		s.userNamespaced.add(err)
	}
}

// containerFailed counts a failed first start of a container. Most problems with user namespaces only show
// then, when the volumes are mounted.
func (s *sandboxStarts) containerFailed(pod *corev1.Pod) {
	if !ptr.Deref(pod.Spec.HostUsers, true) {
		s.userNamespaced.failed.Add(1)
	}
}

func (a *attempts) add(err error) {
	a.total.Add(1)
	if err != nil {
		a.failed.Add(1)
	}
}

func describeSandboxStarts(ch chan<- *prometheus.Desc) {
	ch <- descStarted
	ch <- descStartErrors
	ch <- descUserNSStarted
	ch <- descUserNSStartErrors
}

func (s *sandboxStarts) collect(ch chan<- prometheus.Metric) {
	ch <- metric.Counter(descStarted, s.all.total.Load())
	ch <- metric.Counter(descStartErrors, s.all.failed.Load())
	ch <- metric.Counter(descUserNSStarted, s.userNamespaced.total.Load())
	ch <- metric.Counter(descUserNSStartErrors, s.userNamespaced.failed.Load())
}
