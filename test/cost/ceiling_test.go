//go:build unix && !race

package cost_test

import (
	"math"
	"testing"
)

// Timers, small batches and new memtables only add allocations, so the best of several rounds counts. The race detector
// would defeat every sync.Pool.
func TestAllocationsPerDecision(t *testing.T) {
	const rounds, decisions = 6, 2000
	for _, ceiling := range []struct {
		workload
		objects, bytes float64
	}{
		{stream, 135, 20_000},
		{batches, 145, 23_000},
		{callers, 270, 31_000},
		{posts, 260, 31_000},
	} {
		t.Run(ceiling.name, func(t *testing.T) {
			l := start(t, ceiling.workload)
			objects, bytes := math.Inf(1), math.Inf(1)
			for range rounds {
				used := l.measure(l.payments(decisions))
				t.Logf("%.0f objects, %.0f bytes", used.objects, used.bytes)
				objects, bytes = min(objects, used.objects), min(bytes, used.bytes)
				if objects <= ceiling.objects && bytes <= ceiling.bytes {
					return
				}
			}
			t.Errorf("a decision allocates %.0f objects with %.0f bytes, want at most %.0f with %.0f",
				objects, bytes, ceiling.objects, ceiling.bytes)
		})
	}
}
