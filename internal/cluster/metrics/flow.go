package metrics

import (
	"cmp"
	"time"

	"github.com/granary-dev/granary/internal/cluster/admission"
	"github.com/granary-dev/granary/internal/flow"
)

func newFlow() (c *flow.Controller) {
	timer := time.AfterFunc(time.Hour, func() { c.Tick(time.Now()) })
	timer.Stop()
	return flow.New(func(after time.Duration) { timer.Reset(after) })
}

// SampleFlow updates the conditions of flow control, given the longest round trip to a peer. It must run every second.
func (m *Meter) SampleFlow(roundTrip time.Duration) {
	if m.signals == nil {
		m.signals = admission.Sampler(m.engine.Store.Metrics)
	}
	m.fsync = cmp.Or(m.signals().FsyncMedian, m.fsync) // an idle disk is as fast as it was
	m.Flow.Sample(time.Now(), m.fsync, roundTrip, m.engine.SealingDebt())
}
