package node

import (
	"runtime/debug"
	"testing"
	"time"
)

func TestMeterUsesContainerLimits(t *testing.T) {
	const softLimit = 1<<30 + 1
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(softLimit))
	c := newThree(t, 1, 1)
	c.change = func(_ int, o *ProcessOptions) { o.Cluster = ClusterOptions{} }
	c.start(0)
	m := newMeter(c.procs[0].node, 1)
	if m.limit == softLimit {
		t.Error("memory headroom is measured against the GC's soft limit")
	}
	// A quarter of a CPU for an hour, under a quota of half a CPU.
	m.cpus, m.at, m.cpu = 0.5, m.at-time.Hour.Microseconds(), m.cpu-time.Hour.Microseconds()/4
	m.look()
	if load := m.latest.Load().cpu; load < 0.49 || load > 0.51 {
		t.Errorf("CPU load is %v, want 0.5", load)
	}
}
