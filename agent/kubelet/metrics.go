package kubelet

import (
	"crypto/tls"
	"crypto/x509"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric"
)

var descNode = prometheus.NewDesc("kubelet_node_name", "The node's name. The count is always 1.", []string{"node"}, nil)

// nodeName is a collector for the node's name.
type nodeName string

// Describe implements prometheus.Collector.
func (nodeName) Describe(ch chan<- *prometheus.Desc) { ch <- descNode }

// Collect implements prometheus.Collector.
func (n nodeName) Collect(ch chan<- prometheus.Metric) { ch <- metric.Gauge(descNode, 1, string(n)) }

var descServerTTL = prometheus.NewDesc("kubelet_certificate_manager_server_ttl_seconds", "Remaining lifetime of the node's serving certificate.", nil, nil)

// certificateTTL is a collector for the remaining lifetime of the serving certificate.
type certificateTTL func(*tls.ClientHelloInfo) (*tls.Certificate, error)

// Describe implements prometheus.Collector.
func (certificateTTL) Describe(ch chan<- *prometheus.Desc) { ch <- descServerTTL }

// Collect implements prometheus.Collector.
func (c certificateTTL) Collect(ch chan<- prometheus.Metric) {
	cert, err := c(&tls.ClientHelloInfo{})
	if err != nil || len(cert.Certificate) == 0 {
		return
	}
	if leaf, err := x509.ParseCertificate(cert.Certificate[0]); err == nil {
		ch <- metric.Gauge(descServerTTL, time.Until(leaf.NotAfter).Seconds())
	}
}

// collectors returns the metrics that the node's API serves: the kubelet's, and those of other
// components on the node.
func (k *Kubelet) collectors() []prometheus.Collector {
	list := []prometheus.Collector{nodeName(k.cfg.NodeName), k.runtimeMetrics, k.pods, k.volumes, k.claims, k.imagePeers, k.imageHolder, metric.BuildInfo()}
	if k.deps.Certificate != nil {
		list = append(list, certificateTTL(k.deps.Certificate))
	}
	if k.resourceManager != nil {
		list = append(list, k.resourceManager)
	}
	return append(list, k.deps.Collectors...)
}
