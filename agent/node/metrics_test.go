package node

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric/metrictest"
	"skiff/proxy/ingress"
	"skiff/proxy/netpol"
)

func TestDocumentedMetrics(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(netpol.New(netpol.Config{}), ingress.New(ingress.Config{}))
	metrictest.Page{Path: "../../docs/operations/metrics.md", All: []string{"Network policies and the ingress proxy"}}.Check(t, registry)
}
