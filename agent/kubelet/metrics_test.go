package kubelet

import (
	"crypto/tls"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric/metrictest"
	"skiff/runtime/cri/instrumented"
)

// TestDocumentedMetrics checks that docs/operations/metrics.md lists the metrics of the node's API.
func TestDocumentedMetrics(t *testing.T) {
	registry := prometheus.NewRegistry()
	cert, _ := selfSigned(t)
	deps := Deps{Certificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &cert, nil }}
	registry.MustRegister((&Kubelet{runtimeMetrics: instrumented.New(), deps: deps}).collectors()...)
	metrictest.Page{
		Path: "../../docs/operations/metrics.md", All: []string{"Each node"}, Also: []string{"The server and each node"},
	}.Check(t, registry)
}
