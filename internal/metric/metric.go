// Package metric provides Prometheus metrics that take little memory: plain numbers, which Collect
// converts to metrics. The library's own vectors need ten times as much for each series, and most
// boxes are not monitored.
package metric

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Histogram counts durations in buckets. It is not safe for concurrent use.
type Histogram struct {
	limits []float64
	counts []uint64 // the last one counts durations above all limits
	native nativeBuckets
	// The sum is seconds plus rest, which is less than a second. Few lifetimes of certificates would overflow a
	// time.Duration.
	seconds int64
	rest    time.Duration
}

// NewHistogram returns an empty histogram. limits are in seconds and ascending. They are not
// copied, so that all series of a metric can share them.
func NewHistogram(limits []float64) Histogram {
	return Histogram{limits: limits, counts: make([]uint64, len(limits)+1)}
}

// Observe counts a duration.
func (h *Histogram) Observe(d time.Duration) {
	i, _ := slices.BinarySearch(h.limits, d.Seconds())
	h.counts[i]++
	h.native.observe(d)
	sum := h.rest + d%time.Second
	h.seconds += int64(d/time.Second) + int64(sum/time.Second)
	h.rest = sum % time.Second
}

// Clone returns a histogram that continues with the same counts.
func (h *Histogram) Clone() *Histogram {
	return &Histogram{limits: h.limits, counts: slices.Clone(h.counts), native: slices.Clone(h.native), seconds: h.seconds, rest: h.rest}
}

// Without returns the histogram without its first n buckets, whose durations are in the next one.
func (h *Histogram) Without(n int) *Histogram {
	out := &Histogram{limits: h.limits[n:], counts: slices.Clone(h.counts[n:]), native: slices.Clone(h.native), seconds: h.seconds, rest: h.rest}
	for _, more := range h.counts[:n] {
		out.counts[0] += more
	}
	return out
}

// Metric returns the histogram as a Prometheus metric.
func (h *Histogram) Metric(desc *prometheus.Desc, labels ...string) prometheus.Metric {
	upTo, total := make(map[float64]uint64, len(h.limits)), uint64(0)
	for i, limit := range h.limits {
		total += h.counts[i]
		upTo[limit] = total
	}
	total += h.counts[len(h.limits)]
	classic := prometheus.MustNewConstHistogram(desc, total, float64(h.seconds)+h.rest.Seconds(), upTo, labels...)
	return withNative{classic, slices.Clone(h.native)}
}

// Counter returns a counter as a Prometheus metric.
func Counter(desc *prometheus.Desc, n uint64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(n), labels...)
}

// Gauge returns a gauge as a Prometheus metric.
func Gauge(desc *prometheus.Desc, v float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, v, labels...)
}
