package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/cluster/history/archiver"
)

// Archiver collects the metrics of sealed history.
type Archiver struct{ *archiver.Archiver }

// Describe implements [prometheus.Collector].
func (a Archiver) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(a, to) }

// Collect implements [prometheus.Collector].
func (a Archiver) Collect(to chan<- prometheus.Metric) {
	var failing, unsealed, shared, erasures uint64
	node := a.NodeStorage()
	if node.Problem != "" {
		failing = 1
	}
	for _, s := range a.LedShards() {
		unsealed, shared, erasures = unsealed+s.LogBytes, shared+s.ArchiveBytes, erasures+s.PendingErasures
	}
	emitter := func(kind prometheus.ValueType) func(string, string, uint64) {
		return func(name, help string, value uint64) {
			to <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, nil), kind, float64(value))
		}
	}
	gauge, counter := emitter(prometheus.GaugeValue), emitter(prometheus.CounterValue)
	gauge("granary_archive_failing", "1 while sealing, retention, repair or collection keeps failing.", failing)
	gauge("granary_archive_unsealed_bytes", "Log not yet sealed, in the shards led here.", unsealed)
	gauge("granary_archive_local_bytes", "Segments in the data directory.", node.SegmentBytes)
	gauge("granary_archive_shared_bytes", "Segments in the shared archive, of the shards led here.", shared)
	gauge("granary_archive_missing_segments", "Segments that this node needs and lacks.", node.MissingSegments)
	gauge("granary_archive_pending_erasures", "Deletions not yet erased, in the shards led here.", erasures)
	counter("granary_archive_written_segments_total", "Segments sealed, rewritten or uploaded.", a.Written.Load())
	counter("granary_archive_fetched_segments_total", "Segments copied from other nodes.", a.Fetched.Load())
	counter("granary_archive_collected_segments_total", "Unused segments deleted.", a.Collected.Load())
}
