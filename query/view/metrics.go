package view

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("granary_view_"+name, help, append([]string{"view"}, labels...), nil)
}

var (
	lagMetric     = describe("lag_seconds", "Age of the journal time up to which a view has processed its source.")
	pendingMetric = describe("pending_messages", "Messages in a view's open windows.")
	rowsMetric    = describe("rows_total", "Rows that a view has produced.")
	skippedMetric = describe("skipped_messages_total", "Messages that a view's results lack.", "cause")
	gapsMetric    = describe("gaps_total", "Ranges of history from which retention removed messages that a view needed.")
)

// sample is the progress of a view that this node runs. It outlasts failures, so that the lag keeps growing.
type sample struct {
	ctx        context.Context // ends when the node stops running the view
	definition *viewv1.Definition

	mu       sync.Mutex
	progress *sqlv1.Progress
	reached  time.Time
}

// sampleOf replaces the sample of an earlier run or view of the same name.
func (s *Service) sampleOf(ctx context.Context, d *viewv1.Definition) *sample {
	if v, ok := s.running.Load(d.Name); ok && v.(*sample).ctx.Err() == nil && v.(*sample).definition.Id == d.Id {
		return v.(*sample)
	}
	created := &sample{ctx: ctx, definition: d, progress: &sqlv1.Progress{}}
	s.running.Store(d.Name, created)
	context.AfterFunc(ctx, func() { s.running.CompareAndDelete(d.Name, created) })
	return created
}

func (s *sample) observe(c *viewv1.Checkpoint, caughtUp bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.progress = c.Progress; {
	case caughtUp:
		s.reached = time.Now()
	case c.Progress.LastMessageTime != nil && c.Progress.LastMessageTime.AsTime().After(s.reached):
		s.reached = c.Progress.LastMessageTime.AsTime()
	}
}

// Describe implements [prometheus.Collector].
func (collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{lagMetric, pendingMetric, rowsMetric, skippedMetric, gapsMetric} {
		out <- d
	}
}

type collector struct{ running *sync.Map }

// Metrics returns the metrics of the views that this node runs.
func (s *Service) Metrics() prometheus.Collector { return collector{&s.running} }

// Collect implements [prometheus.Collector].
func (c collector) Collect(out chan<- prometheus.Metric) {
	for _, v := range c.running.Range {
		s := v.(*sample)
		s.mu.Lock()
		name, p, reached := s.definition.Name, s.progress, s.reached
		s.mu.Unlock()
		if reached.IsZero() {
			reached = time.UnixMicro(int64(s.definition.Id)) // the time of its creation
		}
		out <- prometheus.MustNewConstMetric(lagMetric, prometheus.GaugeValue, max(0, time.Since(reached).Seconds()), name)
		out <- prometheus.MustNewConstMetric(pendingMetric, prometheus.GaugeValue, float64(p.Pending), name)
		out <- prometheus.MustNewConstMetric(rowsMetric, prometheus.CounterValue, float64(p.Rows), name)
		out <- prometheus.MustNewConstMetric(gapsMetric, prometheus.CounterValue, float64(p.Gaps), name)
		for cause, n := range map[string]uint64{
			"late": p.Late, "out_of_range": p.OutOfRange, "looped": p.Looped, "missed": p.Missed, "bad": p.Bad,
		} {
			out <- prometheus.MustNewConstMetric(skippedMetric, prometheus.CounterValue, float64(n), name, cause)
		}
	}
}
