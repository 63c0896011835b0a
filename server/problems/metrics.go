package problems

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric"
)

var (
	problemsDesc = prometheus.NewDesc("skiff_problems", "The problems that skiff status shows, by their name and their subject.",
		[]string{"problem", "severity", "kind", "namespace", "name"}, nil)
	unknownDesc = prometheus.NewDesc("skiff_health_unknown", "1 if the state of nodes and applications is not known, as without a quorum.", nil, nil)
)

// Describe implements prometheus.Collector.
func (e *Engine) Describe(ch chan<- *prometheus.Desc) {
	ch <- problemsDesc
	ch <- unknownDesc
}

// Collect implements prometheus.Collector.
func (e *Engine) Collect(ch chan<- prometheus.Metric) {
	r, counts := e.report(context.Background(), query{maxAge: period * 3 / 2}), map[[5]string]float64{}
	for _, p := range r.Problems {
		counts[[...]string{p.Name, string(p.Severity), p.Subject.Kind, p.Subject.Namespace, p.Subject.Name}]++
	}
	for labels, n := range counts {
		ch <- metric.Gauge(problemsDesc, n, labels[:]...)
	}
	unknown := 0.0
	if r.Unknown {
		unknown = 1
	}
	ch <- metric.Gauge(unknownDesc, unknown)
}
