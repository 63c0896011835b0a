package policy

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics are upstream's metrics of admission policies. It implements prometheus.Collector. A nil
// *Metrics ignores all calls.
type Metrics struct{ validating, mutating checks }

type checks struct {
	total    *prometheus.CounterVec
	duration *prometheus.HistogramVec
}

// NewMetrics returns new metrics.
func NewMetrics() *Metrics {
	newChecks := func(kind, what string, labels ...string) checks {
		prefix := "apiserver_" + kind + "_admission_policy_check_"
		labels = append([]string{"policy", "policy_binding", "error_type"}, labels...)
		return checks{
			prometheus.NewCounterVec(prometheus.CounterOpts{Name: prefix + "total", Help: "Number of " + what + "."}, labels),
			prometheus.NewHistogramVec(prometheus.HistogramOpts{
				Name: prefix + "duration_seconds", Help: "Duration of " + what + ".", Buckets: []float64{0.0000005, 0.001, 0.01, 0.1, 1},
			}, labels),
		}
	}
	return &Metrics{newChecks("validating", "validations of policies that have failed", "enforcement_action"), newChecks("mutating", "mutations by policies")}
}

func (m *Metrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{m.validating.total, m.validating.duration, m.mutating.total, m.mutating.duration}
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(ch chan<- *prometheus.Desc) {
	for _, c := range m.collectors() {
		c.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(ch chan<- prometheus.Metric) {
	for _, c := range m.collectors() {
		c.Collect(ch)
	}
}

func (c checks) observe(took time.Duration, labels ...string) {
	c.total.WithLabelValues(labels...).Inc()
	c.duration.WithLabelValues(labels...).Observe(took.Seconds())
}

func (m *Metrics) validated(inv *invocation, took time.Duration, f failure, action string) {
	if m != nil {
		m.validating.observe(took, inv.name, inv.binding.name, errorType(f.message), action)
	}
}

func (m *Metrics) mutated(inv *invocation, took time.Duration, err error) {
	if m == nil {
		return
	}
	kind := "no_error"
	if err != nil {
		kind = errorType(err.Error())
	}
	m.mutating.observe(took, inv.name, inv.binding.name, kind)
}

// errorType classifies a message of upstream's evaluators, whose errors have no types that tell this.
func errorType(message string) string {
	switch {
	case strings.HasPrefix(message, "compilation"):
		return "compile_error"
	case strings.Contains(message, "running out of cost budget"):
		return "out_of_budget"
	}
	return "invalid_error"
}
