package flowcontrol

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric"
)

// The reasons of rejections. Their names are upstream's.
const (
	queueFull = iota
	concurrencyLimit
	timeOut
	cancelled
	reasons
)

var reasonNames = [reasons]string{"queue-full", "concurrency-limit", "time-out", "cancelled"}

// buckets are the same as upstream's, in seconds.
var buckets = []float64{0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30}

type metricsKey struct{ level, schema string }

// schemaMetrics are the metrics of one schema's requests in one level. The controller's lock guards
// them.
type schemaMetrics struct {
	refused      [reasons]uint64
	dispatched   uint64
	queued       int
	queuedSeats  int
	running      int
	runningSeats int
	// waitExecuted and waitRejected are the waiting times of executed and rejected requests.
	waitExecuted, waitRejected metric.Histogram
	execution                  metric.Histogram
}

func (c *Controller) metricsOf(level, schema string) *schemaMetrics {
	k := metricsKey{level, schema}
	f := c.metrics[k]
	if f == nil {
		f = &schemaMetrics{waitExecuted: metric.NewHistogram(buckets), waitRejected: metric.NewHistogram(buckets), execution: metric.NewHistogram(buckets)}
		c.metrics[k] = f
	}
	return f
}

// forget drops the metrics of deleted schemas that have no requests left.
func (c *Controller) forget() {
	wanted := map[*schemaMetrics]bool{}
	for _, s := range *c.schemas.Load() {
		wanted[s.metrics] = true
	}
	for k, f := range c.metrics {
		if !wanted[f] && f.queued == 0 && f.running == 0 {
			delete(c.metrics, k)
		}
	}
}

func (s *schemaMetrics) refuse(reason int) error {
	s.refused[reason]++
	return ErrRefused
}

func (s *schemaMetrics) enteredQueue(r *Request) {
	s.queued++
	s.queuedSeats += r.seats
}

func (s *schemaMetrics) leftQueue(r *Request, granted bool) {
	s.queued--
	s.queuedSeats -= r.seats
	s.waited(granted, time.Since(r.arrived))
}

func (s *schemaMetrics) waited(granted bool, d time.Duration) {
	if granted {
		s.dispatched++
		s.waitExecuted.Observe(d)
		return
	}
	s.waitRejected.Observe(d)
}

func (s *schemaMetrics) began(r *Request) {
	s.running++
	s.runningSeats += r.seats
}

func (s *schemaMetrics) ended(r *Request, used time.Duration) {
	s.running--
	s.runningSeats -= r.seats
	s.execution.Observe(used)
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("apiserver_flowcontrol_"+name, help, append([]string{"priority_level"}, labels...), nil)
}

// Names, labels and help texts are upstream's.
var (
	descRefused    = desc("rejected_requests_total", "Number of requests rejected by API Priority and Fairness subsystem", "flow_schema", "reason")
	descDispatched = desc("dispatched_requests_total", "Number of requests executed by API Priority and Fairness subsystem", "flow_schema")
	descQueued     = desc("current_inqueue_requests", "Number of requests currently pending in queues of the API Priority and Fairness subsystem", "flow_schema")
	descQueuedWide = desc("current_inqueue_seats", "Number of seats currently pending in queues of the API Priority and Fairness subsystem", "flow_schema")
	descRunning    = desc("current_executing_requests", "Number of requests in initial (for a WATCH) or any (for a non-WATCH) execution stage in the API Priority and Fairness subsystem", "flow_schema")
	descSeats      = desc("current_executing_seats", "Concurrency (number of seats) occupied by the currently executing (initial stage for a WATCH, any stage otherwise) requests in the API Priority and Fairness subsystem", "flow_schema")
	descWaited     = desc("request_wait_duration_seconds", "Length of time a request spent waiting in its queue", "flow_schema", "execute")
	descTook       = desc("request_execution_seconds", "Duration of initial stage (for a WATCH) or any (for a non-WATCH) stage of request execution in the API Priority and Fairness subsystem", "flow_schema")
	descNominal    = desc("nominal_limit_seats", "Nominal number of execution seats configured for each priority level")
	descLower      = desc("lower_limit_seats", "Configured lower bound on number of execution seats available to each priority level")
	descUpper      = desc("upper_limit_seats", "Configured upper bound on number of execution seats available to each priority level")
	descCurrent    = desc("current_limit_seats", "current derived number of execution seats available to each priority level")
)

// Describe implements prometheus.Collector.
func (c *Controller) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		descRefused, descDispatched, descQueued, descQueuedWide, descRunning, descSeats, descWaited, descTook,
		descNominal, descLower, descUpper, descCurrent,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *Controller) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, l := range c.levels {
		now := min(l.upper, max(l.lower, c.within(l)))
		if l.exempt {
			now = l.inUse
		}
		ch <- metric.Gauge(descNominal, float64(l.nominal), name)
		ch <- metric.Gauge(descLower, float64(l.lower), name)
		ch <- metric.Gauge(descUpper, float64(l.upper), name)
		ch <- metric.Gauge(descCurrent, float64(now), name)
	}
	for k, f := range c.metrics {
		ch <- metric.Gauge(descQueued, float64(f.queued), k.level, k.schema)
		ch <- metric.Gauge(descQueuedWide, float64(f.queuedSeats), k.level, k.schema)
		ch <- metric.Gauge(descRunning, float64(f.running), k.level, k.schema)
		ch <- metric.Gauge(descSeats, float64(f.runningSeats), k.level, k.schema)
		for i, n := range f.refused {
			if n > 0 {
				ch <- metric.Counter(descRefused, n, k.level, k.schema, reasonNames[i])
			}
		}
		if f.dispatched > 0 {
			ch <- metric.Counter(descDispatched, f.dispatched, k.level, k.schema)
			ch <- f.waitExecuted.Metric(descWaited, k.level, k.schema, "true")
			ch <- f.execution.Metric(descTook, k.level, k.schema)
		}
		if f.refused != [reasons]uint64{} {
			ch <- f.waitRejected.Metric(descWaited, k.level, k.schema, "false")
		}
	}
}
