package engine

import (
	"cmp"
	"time"

	"github.com/granary-dev/granary/internal/cluster/admission"
)

type fsyncs struct {
	sample func() admission.Signals
	median time.Duration
}

// SampleFsync returns the median fsync latency since the last call, or the previous one if the disk was idle. Only one
// goroutine may call it.
func (e *Engine) SampleFsync() time.Duration {
	f := &e.fsyncs
	if f.sample == nil {
		f.sample = admission.Sampler(e.Store.Metrics)
	}
	f.median = cmp.Or(f.sample().FsyncMedian, f.median)
	return f.median
}
