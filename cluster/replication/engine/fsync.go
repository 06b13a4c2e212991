package engine

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/cluster/placement/leadership"
)

type fsyncs struct {
	sample func() admission.Signals
	median time.Duration
	// written is set if a write has begun since the last [Engine.ProbeDisk].
	written atomic.Bool
}

// SampleFsync returns the median fsync latency since the last call, or the previous one if the disk was idle. Only one
// goroutine may call it.
func (e *Engine) SampleFsync() time.Duration {
	f := &e.fsyncs
	if f.sample == nil {
		f.sample = admission.Sampler(e.Store.RecentMetrics)
	}
	f.median = cmp.Or(f.sample().FsyncMedian, f.median)
	return f.median
}

// ProbeDisk syncs an idle disk, so that its latency can be compared with that of the peers. It runs every second.
func (e *Engine) ProbeDisk() {
	if !e.fsyncs.written.Load() && !e.Store.Full() && e.Directory.Size() > 2 {
		e.fatal("syncing the journal", e.timeWrite(e.Store.Sync))
	}
	e.fsyncs.written.Store(false)
}

func (e *Engine) timeWrite(write func() error) error {
	e.fsyncs.written.Store(true)
	start := time.Now()
	err := write()
	e.Slowness.Note(leadership.Write, time.Since(start))
	return err
}
