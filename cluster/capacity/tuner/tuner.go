// Package tuner drives package tuning on a running node: it samples the node's counters, applies the settings, and
// reports them. A node without tuning options has no tuner.
package tuner

import (
	"context"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/tuning"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/internal/retry"
)

// idleInterval replaces the sample interval while no turns run, to save wake-ups.
const idleInterval = 500 * time.Millisecond

// Tuner is safe for concurrent use.
type Tuner struct {
	engine  *engine.Engine
	goal    time.Duration
	cpuTime func() time.Duration

	mu         sync.Mutex
	controller *tuning.Controller
}

// New applies the initial settings to an engine, which need not be open. cpuTime returns the process's total.
func New(o tuning.Options, e *engine.Engine, cpuTime func() time.Duration) *Tuner {
	t := &Tuner{engine: e, goal: o.LatencyGoal, cpuTime: cpuTime}
	t.controller = tuning.New(o, uint64(time.Now().UnixNano()))
	t.apply(t.controller.Settings())
	return t
}

// Run learns until ctx ends. Without a latency goal it returns at once.
func (t *Tuner) Run(ctx context.Context) {
	if t.goal == 0 {
		return
	}
	start := time.Now()
	last := t.totals(start)
	t.step(nil)
	for interval := tuning.SampleInterval; retry.Sleep(ctx, interval); {
		now := t.totals(start)
		if s, ok := since(&last, now); ok {
			t.step(&s)
		}
		if interval = tuning.SampleInterval; now.Turns == last.Turns && t.status().State == tuning.Idle {
			interval = idleInterval
		}
		last = now
	}
}

func (t *Tuner) totals(start time.Time) tuning.Sample {
	stats := t.engine.Stats()
	return tuning.Sample{Elapsed: time.Since(start), CPU: t.cpuTime(), Turns: stats.Turns, Commits: stats.Commits,
		Background: t.engine.Admission.Granted()}
}

// since subtracts two totals. It fails if a counter fell, which happens when a replica is deleted or replaced.
func since(last *tuning.Sample, s tuning.Sample) (_ tuning.Sample, ok bool) {
	ok = s.Turns >= last.Turns
	s.Elapsed, s.CPU = s.Elapsed-last.Elapsed, s.CPU-last.CPU
	s.Turns, s.Background = s.Turns-last.Turns, s.Background-last.Background
	s.Commits.Sum -= last.Commits.Sum
	for i, n := range last.Commits.Buckets {
		ok = ok && s.Commits.Buckets[i] >= n
		s.Commits.Buckets[i] -= n
	}
	return s, ok
}

// step passes a sample, if there is one, to the controller and applies its settings.
func (t *Tuner) step(s *tuning.Sample) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s != nil {
		t.controller.Step(*s)
	}
	t.apply(t.controller.Settings())
}

func (t *Tuner) apply(s tuning.Settings) {
	t.engine.CommitDelay.Store(s[tuning.CommitDelay])
	t.engine.BatchSize.Store(s[tuning.BatchSize])
	t.engine.Admission.SetCeiling(s[tuning.BackgroundBudget])
}

func (t *Tuner) status() tuning.Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.controller.Status()
}
