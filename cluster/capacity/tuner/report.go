package tuner

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/cluster/capacity/tuning"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

var states = [...]v1.TuningState{
	tuning.Fixed:    v1.TuningState_TUNING_STATE_FIXED,
	tuning.Idle:     v1.TuningState_TUNING_STATE_IDLE,
	tuning.Learning: v1.TuningState_TUNING_STATE_LEARNING,
	tuning.Settled:  v1.TuningState_TUNING_STATE_SETTLED,
}

// Report returns the state and the report, without the node's identity.
func (t *Tuner) Report() *v1.NodeTuning {
	s := t.status()
	return &v1.NodeTuning{State: states[s.State], Report: &v1.TuningReport{
		LatencyGoalSeconds:       t.goal.Seconds(),
		CommitP99Seconds:         s.P99.Seconds(),
		TurnsPerSecond:           s.TurnsPerSecond,
		CpuSecondsPerTurn:        s.CPUPerTurn.Seconds(),
		CommitDelaySeconds:       time.Duration(s.Chosen[tuning.CommitDelay]).Seconds(),
		CommitDelayReason:        s.Reasons[tuning.CommitDelay],
		BatchSizeBytes:           uint64(s.Chosen[tuning.BatchSize]),
		BatchSizeReason:          s.Reasons[tuning.BatchSize],
		BackgroundBytesPerSecond: uint64(s.Chosen[tuning.BackgroundBudget]),
		BackgroundReason:         s.Reasons[tuning.BackgroundBudget],
		Trial:                    s.Trial,
		LoadLevels:               uint32(s.Levels),
		Trials:                   s.Trials,
		Changes:                  s.Changes,
	}}
}

// Describe implements [prometheus.Collector].
func (t *Tuner) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(t, to) }

// Collect implements [prometheus.Collector].
func (t *Tuner) Collect(to chan<- prometheus.Metric) {
	emitter := func(kind prometheus.ValueType) func(string, string, float64) {
		return func(name, help string, value float64) {
			to <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, nil), kind, value)
		}
	}
	gauge, counter := emitter(prometheus.GaugeValue), emitter(prometheus.CounterValue)
	r := t.Report().Report
	gauge("granary_tuning_latency_goal_seconds", "Goal for the p99 of commit latency; 0 if none.", r.LatencyGoalSeconds)
	gauge("granary_tuning_commit_p99_seconds", "Recent p99 of commit latency; 0 while idle.", r.CommitP99Seconds)
	gauge("granary_tuning_commit_delay_seconds", "Chosen group commit delay.", r.CommitDelaySeconds)
	gauge("granary_tuning_batch_size_bytes", "Chosen size at which an entry is closed.", float64(r.BatchSizeBytes))
	gauge("granary_tuning_background_bytes_per_second", "Chosen ceiling of the background budget; 0 if none.",
		float64(r.BackgroundBytesPerSecond))
	counter("granary_tuning_trials_total", "Comparisons of two settings.", float64(r.Trials))
	counter("granary_tuning_changes_total", "Comparisons that changed a setting.", float64(r.Changes))
}
