package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/cluster/telemetry/overview"
)

var (
	lastBackupDesc = clusterDesc("last_backup_timestamp_seconds",
		"Unix time up to which the cluster's last recorded backup is complete; 0 if there is none.")
	zoneCriticalDesc = clusterDesc("critical_zones", "Zones whose loss would cost a Raft group its quorum.")
)

// Risks collects what the loss of a zone or of the whole cluster would cost.
type Risks struct{ View func() *overview.View }

// Describe implements [prometheus.Collector].
func (Risks) Describe(ch chan<- *prometheus.Desc) {
	ch <- lastBackupDesc
	ch <- zoneCriticalDesc
}

// Collect implements [prometheus.Collector].
func (r Risks) Collect(ch chan<- prometheus.Metric) {
	v := r.View()
	ch <- prometheus.MustNewConstMetric(zoneCriticalDesc, prometheus.GaugeValue, float64(len(v.CriticalZones())))
	ch <- prometheus.MustNewConstMetric(lastBackupDesc, prometheus.GaugeValue, float64(max(v.LastBackup.Unix(), 0)))
}
