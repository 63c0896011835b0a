package api

import (
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/metric"
)

// metrics are the server's metrics. Names and labels are upstream's.
type metrics struct {
	registry   *prometheus.Registry
	requests   *requestMetrics
	terminated *prometheus.CounterVec
}

func newMetrics(s *Server) *metrics {
	m := &metrics{
		registry: prometheus.NewRegistry(),
		requests: newRequestMetrics(&s.routes),
		terminated: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "apiserver_request_terminations_total",
			Help: "Number of requests which apiserver terminated in self-defense.",
		}, append(seriesLabels[:len(seriesLabels):len(seriesLabels)], "code")),
	}
	m.registry.MustRegister(m.requests, m.terminated, s.flow, objectMetrics{s}, metric.BuildInfo(),
		inflight("readOnly", s.reads.Load), inflight("mutating", s.writes.Load),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

func inflight(kind string, value func() int64) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "apiserver_current_inflight_requests",
		Help:        "Number of currently used inflight request limit of this apiserver per request kind.",
		ConstLabels: prometheus.Labels{"request_kind": kind},
	}, func() float64 { return float64(value()) })
}

// Metrics returns the server's metrics registry. Metrics that are registered in it appear in
// /metrics.
func (s *Server) Metrics() *prometheus.Registry { return s.metrics.registry }

func (m *metrics) handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{})
}

// observe counts a finished call. It ignores resources that are not served, because clients could
// create any number of label values with them.
func (m *metrics) observe(c *call, code int) {
	if c.endpoint != nil {
		m.requests.observe(c.key(), code, c.s.cfg.Now().Sub(c.start), time.Duration(c.waited.Load()))
	}
}

// long counts a long-running call as active until end is called.
func (m *metrics) long(c *call) (end func()) {
	if !c.long {
		return func() {}
	}
	k := c.longKey()
	m.requests.addLongRunning(k, 1)
	return func() { m.requests.addLongRunning(k, -1) }
}

// streamed records the end of a watch.
func (m *metrics) streamed(s *stream) {
	m.requests.addLongRunning(s.longKey, -1)
	m.requests.observe(s.key, http.StatusOK, s.s.cfg.Now().Sub(s.start), 0)
}

// terminate counts a call that was rejected before it was dispatched.
func (m *metrics) terminate(c *call, code int) {
	k := seriesKey{gvr: schema.GroupVersionResource{Group: c.info.APIGroup, Version: c.info.APIVersion, Resource: c.info.Resource}, scope: scope(c.info)}
	if c.s.routes.Load().endpoints[k.gvr] == nil {
		k.gvr = schema.GroupVersionResource{}
	}
	k.verb = metricVerb(c.r, c.info, k.scope)
	m.terminated.WithLabelValues(k.labels(strconv.Itoa(code))...).Inc()
}

// forget removes the series of resources that are no longer served.
func (m *metrics) forget(before, now *routes) {
	gone := false
	for gvr := range before.endpoints {
		if now.endpoints[gvr] == nil {
			gone = true
			m.terminated.DeletePartialMatch(prometheus.Labels{"group": gvr.Group, "version": gvr.Version, "resource": gvr.Resource})
		}
	}
	if gone {
		m.requests.prune()
	}
}
