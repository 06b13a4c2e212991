//go:build unix

package node_test

import (
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"
)

// runOpenLoop starts a query every millisecond, and a write, unless that is nil, with every tenth.
func runOpenLoop(b *testing.B, query, write func(i int) error) {
	check := func(err error) {
		if err != nil {
			b.Error(err)
		}
	}
	latencies := make([]time.Duration, b.N)
	var wg sync.WaitGroup
	start, cpu := time.Now(), processCPU(b)
	for i := range latencies {
		due := start.Add(time.Duration(i) * time.Millisecond)
		time.Sleep(time.Until(due))
		wg.Go(func() {
			check(query(i))
			latencies[i] = time.Since(due)
		})
		if write != nil && i%10 == 0 {
			wg.Go(func() { check(write(i / 10)) })
		}
	}
	wg.Wait()
	b.ReportMetric(float64((processCPU(b)-cpu).Microseconds())/float64(b.N), "cpu-µs/op")
	slices.Sort(latencies)
	b.ReportMetric(latencies[b.N/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(latencies[b.N*99/100].Seconds()*1000, "p99-ms")
}

func processCPU(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
