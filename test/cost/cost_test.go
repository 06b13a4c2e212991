//go:build unix

package cost_test

import (
	"runtime/debug"
	"testing"
)

// BenchmarkSmallDecision measures one decision. A stream omits the decisions from its responses.
func BenchmarkSmallDecision(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // as on a node with a small heap
	for _, w := range []workload{stream, batches, callers, posts} {
		b.Run(w.name, func(b *testing.B) {
			if b.N == 1 { // the trial run would add a second node to the profiles
				return
			}
			l := start(b, w)
			payments := l.payments(b.N)
			b.ReportAllocs()
			b.ResetTimer()
			used := l.measure(payments)
			b.StopTimer()
			b.ReportMetric(used.cpuMicros, "cpu-µs/op")
		})
	}
}
