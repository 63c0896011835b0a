package api

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/endpoints/request"

	"skiff/internal/metric"
	"skiff/server/registry"
)

// component is the value of the label component, the same as upstream's.
const component = "apiserver"

var (
	// seriesLabels are the labels that all request metrics share. Names are upstream's.
	seriesLabels = []string{"verb", "group", "version", "resource", "subresource", "scope", "component"}

	descRequests = prometheus.NewDesc("apiserver_request_total",
		"Counter of apiserver requests broken out for each verb, dry run value, group, version, resource, scope, component, and HTTP response code.",
		append(slices.Clone(seriesLabels), "dry_run", "code"), nil)
	descDurations = prometheus.NewDesc("apiserver_request_duration_seconds",
		"Response latency distribution in seconds for each verb, dry run value, group, version, resource, subresource, scope and component.",
		append(slices.Clone(seriesLabels), "dry_run"), nil)
	descSLI = prometheus.NewDesc("apiserver_request_sli_duration_seconds",
		"Duration of requests without the time that they spent in queues and webhooks.", seriesLabels, nil)
	descLong = prometheus.NewDesc("apiserver_longrunning_requests",
		"Gauge of all active long-running apiserver requests broken out by verb, group, version, resource, scope and component.",
		seriesLabels, nil)
)

// buckets are the same as upstream's, in seconds, because dashboards and alerts depend on them.
var buckets = []float64{
	0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60,
}

// notInSLI is how many of the first buckets the durations without waiting times lack.
const notInSLI = 2

// requestMetrics are the metrics of API requests.
type requestMetrics struct {
	routes *atomic.Pointer[routes]

	mu     sync.Mutex
	series map[seriesKey]*series
}

type seriesKey struct {
	gvr                      schema.GroupVersionResource
	verb, sub, scope, dryRun string
}

func (s *seriesKey) labels(more ...string) []string {
	return append([]string{s.verb, s.gvr.Group, s.gvr.Version, s.gvr.Resource, s.sub, s.scope, component}, more...)
}

type series struct {
	durations metric.Histogram
	// sli are the durations without waiting times. It is nil as long as they are the same.
	sli   *metric.Histogram
	codes []codeCount
	// long is the number of active long-running calls. wasLong is set once there has been one.
	long    int
	wasLong bool
}

type codeCount struct {
	code int
	n    uint64
}

func newRequestMetrics(table *atomic.Pointer[routes]) *requestMetrics {
	return &requestMetrics{routes: table, series: map[seriesKey]*series{}}
}

// prune removes the series of resources that are no longer served, unless they have active calls.
func (r *requestMetrics) prune() {
	r.mu.Lock()
	defer r.mu.Unlock()
	served := r.routes.Load().endpoints
	maps.DeleteFunc(r.series, func(k seriesKey, s *series) bool { return s.long == 0 && served[k.gvr] == nil })
}

// of returns the series of a call. The caller holds the lock.
func (r *requestMetrics) of(k seriesKey) *series {
	s := r.series[k]
	if s == nil {
		s = &series{durations: metric.NewHistogram(buckets)}
		r.series[k] = s
	}
	return s
}

// key returns the labels of a call's series, the same as upstream's.
func (c *call) key() seriesKey { return c.keyIn(collectionScope(c.info)) }

// longKey returns the labels of a call's series of long-running calls. There, upstream determines the scope by the name.
func (c *call) longKey() seriesKey { return c.keyIn(scope(c.info)) }

func (c *call) keyIn(scope string) seriesKey {
	k := seriesKey{gvr: c.endpoint.gvr, scope: scope, dryRun: dryRun(c.values["dryRun"])}
	if c.sub != nil {
		k.sub = c.sub.Name
	}
	k.verb = metricVerb(c.r, c.info, k.scope)
	return k
}

// collectionScope is like scope, but a list or watch of one object, which a field selector names, is one of a collection.
func collectionScope(info *request.RequestInfo) string {
	if info.FieldSelector == "" || info.Verb != "list" && info.Verb != "watch" {
		return scope(info)
	}
	if info.Namespace != "" {
		return "namespace"
	}
	return "cluster"
}

func scope(info *request.RequestInfo) string {
	switch {
	case info.Name != "" || info.Verb == "create":
		return "resource"
	case info.Namespace != "":
		return "namespace"
	}
	return "cluster"
}

// metricVerb returns the value of the label verb: the HTTP method, or a name such as LIST or WATCH.
func metricVerb(r *http.Request, info *request.RequestInfo, scope string) string {
	switch info.Subresource {
	case "log", "exec", "attach", "portforward", "proxy":
		return "CONNECT"
	}
	switch {
	case info.Verb == "watch":
		return "WATCH"
	case info.Verb == "proxy":
		return "PROXY"
	case (r.Method == http.MethodGet || r.Method == http.MethodHead) && scope != "resource":
		return "LIST"
	case r.Method == http.MethodHead:
		return http.MethodGet
	case r.Method == http.MethodPatch && strings.HasPrefix(r.Header.Get("Content-Type"), "application/apply-patch+"):
		return "APPLY"
	case methodVerbs[r.Method] == "":
		return "other"
	}
	return r.Method
}

func dryRun(values []string) string {
	switch {
	case len(values) == 0:
		return ""
	case slices.ContainsFunc(values, func(v string) bool { return v != "All" }):
		return "invalid"
	}
	return "All"
}

// minWaited is the shortest waiting time that counts. Shorter ones do not change the buckets.
const minWaited = time.Millisecond

// observe counts a finished call.
func (r *requestMetrics) observe(k seriesKey, code int, took, waited time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.of(k)
	if s.sli == nil && waited >= minWaited {
		s.sli = s.durations.Clone()
	}
	if s.sli != nil {
		s.sli.Observe(took - waited)
	}
	s.durations.Observe(took)
	for i := range s.codes {
		if s.codes[i].code == code {
			s.codes[i].n++
			return
		}
	}
	s.codes = append(s.codes, codeCount{code, 1})
}

// addLongRunning adds n to the number of active long-running calls.
func (r *requestMetrics) addLongRunning(k seriesKey, n int) {
	k.dryRun = ""
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.of(k)
	s.long += n
	s.wasLong = true
}

// Describe implements prometheus.Collector.
func (r *requestMetrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- descRequests
	ch <- descDurations
	ch <- descSLI
	ch <- descLong
}

// Collect implements prometheus.Collector.
func (r *requestMetrics) Collect(ch chan<- prometheus.Metric) {
	r.prune() // watches end after their resource
	r.mu.Lock()
	defer r.mu.Unlock()
	for k, s := range r.series {
		if s.wasLong {
			ch <- metric.Gauge(descLong, float64(s.long), k.labels()...)
		}
		if len(s.codes) == 0 {
			continue
		}
		for _, c := range s.codes {
			ch <- metric.Counter(descRequests, c.n, k.labels(k.dryRun, strconv.Itoa(c.code))...)
		}
		ch <- s.durations.Metric(descDurations, k.labels(k.dryRun)...)
		if k.dryRun == "" { // the label is missing
			ch <- cmp.Or(s.sli, &s.durations).Without(notInSLI).Metric(descSLI, k.labels()...)
		}
	}
}

// objectMetrics counts the stored objects when metrics are collected.
type objectMetrics struct{ s *Server }

var (
	descObjects = prometheus.NewDesc("apiserver_resource_objects",
		"Number of stored objects split by kind. In case of a fetching error, the value will be -1.", []string{"group", "resource"}, nil)
	descStorageObjects = prometheus.NewDesc("apiserver_storage_objects",
		"Deprecated name of apiserver_resource_objects: number of stored objects split by kind.", []string{"resource"}, nil)
)

// Describe implements prometheus.Collector.
func (o objectMetrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- descObjects
	ch <- descStorageObjects
}

// Collect implements prometheus.Collector.
func (o objectMetrics) Collect(ch chan<- prometheus.Metric) {
	for _, r := range o.s.routes.Load().resources {
		if r.StoredAs != nil || r.Computed != nil || !r.Serves("list") {
			continue
		}
		gr := r.GroupResource()
		n, err := o.s.cfg.Store.Count(context.Background(), registry.KeyPrefix(gr))
		if err != nil {
			n = -1
		}
		ch <- metric.Gauge(descObjects, float64(n), gr.Group, gr.Resource)
		ch <- metric.Gauge(descStorageObjects, float64(n), gr.String())
	}
}
