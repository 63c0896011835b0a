package ingress

import (
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric"
)

var (
	descRequests = prometheus.NewDesc("skiff_ingress_requests_total",
		"HTTP requests by the object whose route has matched, and by the class of the status.", []string{"kind", "namespace", "name", "code"}, nil)
	descDuration = prometheus.NewDesc("skiff_ingress_request_duration_seconds",
		"Time from the headers of a request to the end of its response.", []string{"kind", "namespace", "name"}, nil)
)

// stats are those of one source.
type stats struct {
	mu sync.Mutex
	// classes are indexed by the first digit of the status.
	classes   [10]uint64
	durations metric.Histogram
}

func newStats() *stats { return &stats{durations: metric.NewHistogram(prometheus.DefBuckets)} }

func (s *stats) observe(status int, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.classes[status/100%10]++
	s.durations.Observe(took)
}

// Describe implements prometheus.Collector.
func (*Proxy) Describe(ch chan<- *prometheus.Desc) {
	ch <- descRequests
	ch <- descDuration
}

// Collect implements prometheus.Collector.
func (p *Proxy) Collect(ch chan<- prometheus.Metric) {
	server := p.server.Load()
	if server == nil {
		return
	}
	for source, s := range server.table.Load().stats {
		s.mu.Lock()
		classes, durations := s.classes, s.durations.Metric(descDuration, source.Kind, source.Namespace, source.Name)
		s.mu.Unlock()
		for class, n := range classes {
			if n > 0 {
				ch <- metric.Counter(descRequests, n, source.Kind, source.Namespace, source.Name, strconv.Itoa(class)+"xx")
			}
		}
		ch <- durations
	}
}
