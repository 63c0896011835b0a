package server

import (
	"fmt"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/kube/apiclient"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/volumebackup"
)

// registerMetrics registers the metrics of all components at the API server's /metrics.
// docs/operations/metrics.md lists them.
func (cp *controlPlane) registerMetrics() error {
	list := []prometheus.Collector{cp.state.Store, cp.tunnels, cp.webhooks, cp.policies, cp.aggregator, cp.users.Metrics(), &cp.schedulerMetrics, cp.problems}
	list = append(list, volumebackup.Metrics{Volumes: cp.informers.PersistentVolumes().Lister()})
	if cp.backups != nil {
		list = append(list, cp.backups)
	}
	if cp.audit != nil {
		list = append(list, cp.audit)
	}
	if cp.node != nil {
		list = append(list, cp.node.Collectors()...)
	} else {
		list = append(list, apiclient.Metrics())
	}
	registry := cp.api.Metrics()
	for _, c := range list {
		if err := registry.Register(c); err != nil {
			return fmt.Errorf("register metrics: %w", err)
		}
	}
	var err error
	if cp.controllerMetrics, err = reconcile.NewMetrics(registry); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	return nil
}

// optionalCollector collects the metrics of a component that does not always run. It implements
// prometheus.Collector.
type optionalCollector struct {
	part atomic.Pointer[prometheus.Collector]
}

func (o *optionalCollector) set(part prometheus.Collector) {
	if part == nil {
		o.part.Store(nil)
		return
	}
	o.part.Store(&part)
}

// Describe implements prometheus.Collector. It sends nothing, because the metrics are not known in
// advance.
func (o *optionalCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (o *optionalCollector) Collect(ch chan<- prometheus.Metric) {
	if part := o.part.Load(); part != nil {
		(*part).Collect(ch)
	}
}
