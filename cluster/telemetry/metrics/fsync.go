package metrics

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

var fsyncDesc = prometheus.NewDesc("granary_store_fsync_seconds", "Latency of the write-ahead log's fsyncs.", nil, nil)

// fsyncMetric converts Pebble's histogram from nanoseconds, and keeps about one of its buckets for each doubling.
func fsyncMetric(nanos prometheus.Histogram) prometheus.Metric {
	var metric dto.Metric
	_ = nanos.Write(&metric) // a histogram returns no error
	h := metric.GetHistogram()
	buckets, next := map[float64]uint64{}, 1.0
	for _, b := range h.GetBucket() {
		micros := math.Round(b.GetUpperBound() / float64(time.Microsecond))
		if micros >= next {
			buckets[micros/1e6] = b.GetCumulativeCount()
			next = 2 * micros
		}
	}
	return prometheus.MustNewConstHistogram(fsyncDesc, h.GetSampleCount(), h.GetSampleSum()/float64(time.Second), buckets)
}
