package ingress

import (
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric"
	"skiff/internal/protocol/ingressconfig"
)

var (
	descRequests = prometheus.NewDesc("skiff_ingress_requests_total",
		"HTTP requests by the object whose route has matched, and by the class of the status.", []string{"kind", "namespace", "name", "code"}, nil)
	descDuration = prometheus.NewDesc("skiff_ingress_request_duration_seconds",
		"Time from the headers of a request to the end of its response.", []string{"kind", "namespace", "name"}, nil)
	descUp = prometheus.NewDesc("skiff_ingress_proxy_up",
		"Whether the proxy's process runs, on a node that has a port to serve.", nil, nil)
	descFailures = prometheus.NewDesc("skiff_ingress_proxy_failures_total",
		"Failures of the proxy's process: start, crash, memory or hang.", []string{"reason"}, nil)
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

func (s *stats) reply(source ingressconfig.Source) *statsReply {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &statsReply{Source: source, Classes: s.classes, Durations: s.durations.Counts()}
}

// The reasons for which a process fails.
const (
	failedToStart = "start"
	crashed       = "crash"
	outOfMemory   = "memory"
	hung          = "hang"
)

// health is what Skiff itself knows of the proxy's process.
type health struct {
	mu sync.Mutex
	// needed means that the node has a port to serve.
	needed, up bool
	failures   map[string]uint64
}

func (h *health) set(needed, up bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.needed, h.up = needed, up
}

func (h *health) failed(reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failures == nil {
		h.failures = map[string]uint64{}
	}
	h.up = false
	h.failures[reason]++
}

func (h *health) metrics() (list []prometheus.Metric) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.up {
		list = append(list, metric.Gauge(descUp, 1))
	} else if h.needed {
		list = append(list, metric.Gauge(descUp, 0))
	}
	for reason, n := range h.failures {
		list = append(list, metric.Counter(descFailures, n, reason))
	}
	return list
}

// Describe implements prometheus.Collector.
func (*Proxy) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{descRequests, descDuration, descUp, descFailures} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector.
func (p *Proxy) Collect(ch chan<- prometheus.Metric) {
	for _, s := range p.scrape() {
		labels := []string{s.Source.Kind, s.Source.Namespace, s.Source.Name}
		for class, n := range s.Classes {
			if n > 0 {
				ch <- metric.Counter(descRequests, n, append(labels, strconv.Itoa(class)+"xx")...)
			}
		}
		ch <- s.Durations.Histogram(prometheus.DefBuckets).Metric(descDuration, labels...)
	}
	for _, m := range p.health.metrics() {
		ch <- m
	}
}

// scrapeTimeout keeps a process that hangs from delaying the node's other metrics beyond the 10 s that Prometheus waits.
const scrapeTimeout = 5 * time.Second

func (p *Proxy) scrape() []*statsReply {
	s := p.supervisor.Load()
	if s == nil {
		return nil
	}
	answer, timeout := make(chan []*statsReply, 1), time.After(scrapeTimeout)
	select {
	case s.scrapes <- answer:
	case <-timeout:
		return nil
	}
	select {
	case all := <-answer:
		return all
	case <-timeout:
		return nil
	}
}
