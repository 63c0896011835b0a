package etcd

import "github.com/prometheus/client_golang/prometheus"

// Describe implements prometheus.Collector.
func (s *Store) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(s, ch) }

// Collect implements prometheus.Collector. The metrics are those of the embedded store that have a
// meaning here; etcd has its own for the disk.
func (s *Store) Collect(ch chan<- prometheus.Metric) {
	gauge := func(name, help string, value float64) {
		ch <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, nil), prometheus.GaugeValue, value)
	}
	leader := 0.0
	s.mu.Lock()
	if s.leads() {
		leader = 1
	}
	s.mu.Unlock()
	events, bytes := s.state.HistorySize()
	gauge("skiff_store_revision", "Revision of the last change.", float64(s.Revision()))
	gauge("skiff_store_history_events", "Events kept for watches.", float64(events))
	gauge("skiff_store_history_size_bytes", "Memory that the events kept for watches take.", float64(bytes))
	gauge("skiff_store_leader", "1 if this server leads, 0 if not.", leader)
}
