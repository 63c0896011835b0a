package aggregator

import (
	"maps"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/runtime/schema"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"skiff/internal/metric"
	"skiff/server/registry/apiregistration"
)

// outage is the reason why the APIService of a group version became unavailable.
type outage struct {
	gv     schema.GroupVersion
	reason string
}

var (
	descUnavailable = prometheus.NewDesc("aggregator_unavailable_apiservice", "Whether an APIService is unavailable (1) or available (0).", []string{"name"}, nil)
	descOutages     = prometheus.NewDesc("aggregator_unavailable_apiservice_total", "Number of times that an APIService has become unavailable.", []string{"name", "reason"}, nil)
)

// Describe implements prometheus.Collector.
func (a *Aggregator) Describe(ch chan<- *prometheus.Desc) {
	ch <- descUnavailable
	ch <- descOutages
}

// Collect implements prometheus.Collector.
func (a *Aggregator) Collect(ch chan<- prometheus.Metric) {
	for _, obj := range a.cfg.APIServices.GetStore().List() {
		s, value := obj.(*apiregistrationv1.APIService), 1.0
		if _, available := availability(s); available {
			value = 0
		}
		ch <- metric.Gauge(descUnavailable, value, s.Name)
	}
	a.mu.RLock()
	outages := maps.Clone(a.outages)
	a.mu.RUnlock()
	for o, n := range outages {
		ch <- metric.Counter(descOutages, n, apiregistration.Name(o.gv), o.reason)
	}
}
