package api

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// healthMetrics are the results of the health checks that clients have asked for (KEP-3466).
type healthMetrics struct {
	last  *prometheus.GaugeVec
	total *prometheus.CounterVec
}

func newHealthMetrics() healthMetrics {
	return healthMetrics{
		last: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "kubernetes_healthcheck", Help: "1 if a health check passed the last time, else 0."},
			[]string{"name", "type"}),
		total: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "kubernetes_healthchecks_total", Help: "Health checks by result."},
			[]string{"name", "type", "status"}),
	}
}

func (m healthMetrics) observe(endpoint, check string, err error) {
	passed, status := 1.0, "success"
	if err != nil {
		passed, status = 0, "error"
	}
	m.last.WithLabelValues(check, endpoint).Set(passed)
	m.total.WithLabelValues(check, endpoint, status).Inc()
}

// handler serves /metrics/slis.
func (m healthMetrics) handler() http.Handler {
	registry := prometheus.NewRegistry()
	started := prometheus.NewGauge(prometheus.GaugeOpts{Name: "process_start_time_seconds", Help: "Since when the checks are counted, in seconds since 1970."})
	started.SetToCurrentTime()
	registry.MustRegister(m.last, m.total, started)
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}
