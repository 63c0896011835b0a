package volumebackup

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

// Metrics collects the state of the backups and standbys of all volumes when it is scraped, on any server.
type Metrics struct {
	Volumes corelisters.PersistentVolumeLister
}

// Describe implements prometheus.Collector. It describes nothing, because the metrics come and go with volumes.
func (Metrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m Metrics) Collect(ch chan<- prometheus.Metric) {
	all, _ := m.Volumes.List(labels.Everything()) // a cache, which never fails
	for _, v := range all {
		if !volumeapi.IsLocal(v) || v.Spec.ClaimRef == nil {
			continue
		}
		gauge := func(name, help string, value float64) {
			desc := prometheus.NewDesc(name, help, []string{"namespace", "persistentvolumeclaim", "persistentvolume"}, nil)
			ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, v.Spec.ClaimRef.Namespace, v.Spec.ClaimRef.Name, v.Name)
		}
		s := volumedata.StatusOf(v)
		gauge("skiff_volume_backup_last_success_timestamp_seconds", "The time of the volume's newest backup, 0 if there is none.", float64(max(s.Backup.Latest.Time.Unix(), 0)))
		gauge("skiff_volume_backup_size_bytes", "The size of the files in that backup.", float64(s.Backup.Latest.Bytes))
		if s.Standby != (volumedata.Standby{}) {
			age := time.Since(s.Standby.Time).Seconds()
			if s.Standby.Time.IsZero() {
				age = math.Inf(1)
			}
			gauge("skiff_volume_standby_age_seconds", "How much a failover would lose, +Inf while the standby is incomplete.", age)
		}
	}
}
