package metrics

import (
	"time"

	"github.com/granary-dev/granary/cluster/capacity/flow"
)

func newFlow() (c *flow.Controller) {
	timer := time.AfterFunc(time.Hour, func() { c.Tick(time.Now()) })
	timer.Stop()
	return flow.New(func(after time.Duration) { timer.Reset(after) })
}

// SampleFlow updates the conditions of flow control, given the longest round trip to a peer. It must run every second.
func (m *Meter) SampleFlow(roundTrip time.Duration) {
	fsync := m.engine.SampleFsync()
	if m.engine.Slowness.Problem() != "" { // no commit waits for this node, so it must not lengthen the others' queues
		fsync, roundTrip = 0, 0
	}
	m.Flow.Sample(time.Now(), fsync, roundTrip, m.engine.SealingDebt())
}
