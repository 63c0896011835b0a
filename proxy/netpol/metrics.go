package netpol

import (
	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric"
)

var (
	descPackets = prometheus.NewDesc("skiff_network_policy_packets_total",
		"Packets to which a policy has applied an action. Only the first packet of an allowed connection counts.",
		[]string{"kind", "namespace", "policy", "direction", "action"}, nil)
	descSyncs    = prometheus.NewDesc("skiff_network_policy_sync_duration_seconds", "Time to compile the policies and update the kernel's rules.", nil, nil)
	descFailures = prometheus.NewDesc("skiff_network_policy_sync_failures_total", "Updates of the kernel's rules that have failed.", nil, nil)
)

type metrics struct {
	syncs    *metric.Histogram
	failures uint64
}

func newMetrics() metrics {
	syncs := metric.NewHistogram(prometheus.ExponentialBuckets(0.001, 2, 12))
	return metrics{syncs: &syncs}
}

// Describe implements prometheus.Collector.
func (e *Enforcer) Describe(ch chan<- *prometheus.Desc) {
	ch <- descPackets
	ch <- descSyncs
	ch <- descFailures
}

// Collect implements prometheus.Collector.
func (e *Enforcer) Collect(ch chan<- prometheus.Metric) {
	e.mu.Lock()
	counters, err := e.cfg.Dataplane.Counters()
	syncs, failures := e.metrics.syncs.Metric(descSyncs), e.metrics.failures
	e.mu.Unlock()
	if err != nil {
		e.cfg.Logger.Warn("cannot collect the metrics of network policies", "err", err)
	}
	for v, n := range counters {
		ch <- metric.Counter(descPackets, n, v.Kind, v.Namespace, v.Name, v.Direction.String(), string(v.Action))
	}
	ch <- syncs
	ch <- metric.Counter(descFailures, failures)
}
