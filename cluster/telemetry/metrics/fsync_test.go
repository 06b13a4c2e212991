package metrics

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

func TestFsyncLatencyIsInSeconds(t *testing.T) {
	nanos := prometheus.NewHistogram(prometheus.HistogramOpts{Buckets: pebble.FsyncLatencyBuckets})
	nanos.Observe(float64(time.Second))
	var metric dto.Metric
	err := fsyncMetric(nanos).Write(&metric)
	h := metric.GetHistogram()
	if err != nil || h.GetSampleSum() != 1 || len(h.GetBucket()) != 16 {
		t.Fatalf("got %v, error %v", h, err)
	}
	for _, b := range h.GetBucket() {
		if (b.GetCumulativeCount() == 1) != (b.GetUpperBound() >= 1) {
			t.Errorf("wrong bucket: %v", b)
		}
	}
}
