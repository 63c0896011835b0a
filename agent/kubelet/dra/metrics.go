package dra

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"

	"skiff/internal/metric"
)

// maxCode stands for all status codes that gRPC does not define, so that a plugin cannot invent labels.
const maxCode = codes.Unauthenticated + 1

// anyDriver is the label for the claims of all drivers.
const anyDriver = "<any>"

// The names, labels and buckets of the metrics are upstream's.
var descInUse = prometheus.NewDesc("dra_resource_claims_in_use",
	"Number of ResourceClaims that are prepared on the node, by driver. A claim can have several drivers, but counts once in the total.", []string{"driver_name"}, nil)

func newDurations() (operations, calls *metric.Durations) {
	buckets := prometheus.ExponentialBucketsRange(.1, 40, 15)
	operations = metric.NewDurations("dra_operations_duration_seconds",
		"Duration in seconds of preparing or unpreparing all ResourceClaims of a pod.", buckets, "operation_name", "is_error")
	calls = metric.NewDurations("dra_grpc_operations_duration_seconds",
		"Duration in seconds of the calls of DRA drivers.", buckets, "driver_name", "method_name", "grpc_status_code")
	return operations, calls
}

func (m *Manager) observe(operation string, began time.Time, err *error) {
	m.operations.Observe(time.Since(began), operation, strconv.FormatBool(*err != nil))
}

// Describe implements prometheus.Collector.
func (*Manager) Describe(ch chan<- *prometheus.Desc) {
	operations, calls := newDurations()
	operations.Describe(ch)
	calls.Describe(ch)
	ch <- descInUse
}

// Collect implements prometheus.Collector.
func (m *Manager) Collect(ch chan<- prometheus.Metric) {
	m.operations.Collect(ch)
	m.calls.Collect(ch)
	for driver, n := range m.inUse() {
		ch <- metric.Gauge(descInUse, float64(n), driver)
	}
}

// inUse counts the claims that all their drivers have prepared.
func (m *Manager) inUse() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	counts := map[string]int{anyDriver: 0}
	for _, c := range m.claims {
		prepared := true
		for _, p := range c.Drivers {
			prepared = prepared && p.Done
		}
		if !prepared {
			continue
		}
		counts[anyDriver]++
		for driver := range c.Drivers {
			counts[driver]++
		}
	}
	return counts
}
