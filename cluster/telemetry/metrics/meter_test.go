package metrics

import (
	"runtime/debug"
	"testing"
	"time"
)

func TestMeterUsesContainerLimits(t *testing.T) {
	const softLimit = 1<<30 + 1
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(softLimit))
	m := NewMeter(nil)
	if m.Limits.Memory == softLimit {
		t.Error("memory headroom is measured against the GC's soft limit")
	}
	// A quarter of a CPU for an hour, under a quota of half a CPU.
	m.Limits.CPUs, m.sampled, m.cpuTime = 0.5, m.sampled.Add(-time.Hour), m.cpuTime-time.Hour.Microseconds()/4
	m.sample(nil, 0)
	if load := m.latest.Load().cpu; load < 0.49 || load > 0.51 {
		t.Errorf("CPU load is %v, want 0.5", load)
	}
}
