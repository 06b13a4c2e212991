package admission

import (
	runtimemetrics "runtime/metrics"
	"time"

	"github.com/cockroachdb/pebble/v2"
	dto "github.com/prometheus/client_model/go"
)

// Signals describe a node's load since the previous sample.
type Signals struct {
	// SchedulerLatency is the 99th percentile of the time that runnable goroutines waited for a CPU.
	SchedulerLatency time.Duration
	// L0Sublevels is the current depth of the store's level 0.
	L0Sublevels int
	// FsyncLatency is the mean duration of WAL fsyncs; 0 if there were none.
	FsyncLatency time.Duration
	// FsyncMedian is an upper bound of their median, which CPU contention distorts less.
	FsyncMedian time.Duration
}

// Sampler returns a function that measures this process and a store. It is not safe for concurrent use.
func Sampler(store func() *pebble.Metrics) func() Signals {
	lastWaits := schedulerWaits()
	var lastFsyncs *dto.Histogram
	return func() Signals {
		m, waits := store(), schedulerWaits()
		s := Signals{SchedulerLatency: p99Between(lastWaits, waits), L0Sublevels: int(m.Levels[0].Sublevels)}
		var metric dto.Metric
		_ = m.LogWriter.FsyncLatency.Write(&metric) // a histogram returns no error
		fsyncs := metric.GetHistogram()
		if n := fsyncs.GetSampleCount() - lastFsyncs.GetSampleCount(); n > 0 {
			s.FsyncLatency = time.Duration((fsyncs.GetSampleSum() - lastFsyncs.GetSampleSum()) / float64(n))
			s.FsyncMedian = medianBetween(lastFsyncs, fsyncs)
		}
		lastWaits, lastFsyncs = waits, fsyncs
		return s
	}
}

// medianBetween returns the bucket bound of the median of the values added between two readings. before may be nil.
func medianBetween(before, after *dto.Histogram) (bound time.Duration) {
	total := after.GetSampleCount() - before.GetSampleCount()
	for i, b := range after.GetBucket() {
		n := b.GetCumulativeCount()
		if before != nil {
			n -= before.GetBucket()[i].GetCumulativeCount()
		}
		if bound = time.Duration(b.GetUpperBound()); 2*n >= total {
			break
		}
	}
	return bound
}

func schedulerWaits() *runtimemetrics.Float64Histogram {
	samples := []runtimemetrics.Sample{{Name: "/sched/latencies:seconds"}}
	runtimemetrics.Read(samples)
	return samples[0].Value.Float64Histogram()
}

// p99Between returns a lower bound of the 99th percentile of the values added between two readings. It ignores at
// least the highest value, because a nearly idle process has few.
func p99Between(before, after *runtimemetrics.Float64Histogram) time.Duration {
	var total, above uint64
	for i, n := range after.Counts {
		total += n - before.Counts[i]
	}
	for i := len(after.Counts) - 1; i > 0; i-- {
		if above += after.Counts[i] - before.Counts[i]; above > max(1, total/100) {
			return time.Duration(after.Buckets[i] * float64(time.Second))
		}
	}
	return 0
}
