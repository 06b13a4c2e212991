package admission

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// compute runs eight workers for ten seconds, and returns how many CPUs they have used.
func compute(t *testing.T, c *Controller) float64 {
	const slice = 10 * time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var used atomic.Int64
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for ctx.Err() == nil {
				time.Sleep(slice)
				used.Add(int64(slice))
				c.Spend(ctx, slice)
			}
		})
	}
	wg.Wait()
	return time.Duration(used.Load()).Seconds() / 10
}

func TestWorkYieldsToSlowCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var latency atomic.Int64
		c := New(func() Signals { return Signals{} })
		c.CallLatency = func() time.Duration { return time.Duration(latency.Load()) }
		latency.Store(int64(5 * time.Millisecond))
		go c.Run(t.Context())
		start := time.Now()
		c.Spend(t.Context(), 150*time.Millisecond)
		if time.Since(start) > 0 {
			t.Error("occasional short work had to wait")
		}
		time.Sleep(10 * time.Second)
		expect := func(calls time.Duration, least, most float64) {
			latency.Store(int64(calls))
			compute(t, c)
			if got := compute(t, c); got < least || got > most {
				t.Errorf("calls take %v: used %.2f CPUs, want %v to %v", calls, got, least, most)
			}
		}
		expect(time.Second, 0.12, 0.15)
		if got := work(t, c, Rebalance)[Rebalance]; !near(got, 8) {
			t.Errorf("a move got %.1f MiB/s beside slow calls", got)
		}
		expect(5*time.Millisecond, 0.45, 8.1)
		expect(0, 7.9, 8.1)
	})
}

func TestBudgetSettlesWhereCallsStayFast(t *testing.T) {
	for _, quiet := range []time.Duration{3 * time.Millisecond, 200 * time.Millisecond} {
		b := budget{rate: initialRate, cpus: 8}
		for range 40 {
			b.update(Signals{}, quiet, 0)
		}
		for range time.Hour / sampleInterval {
			latency := time.Duration(float64(quiet) * (1 + 2*b.rate/cpuRate))
			b.update(Signals{}, latency, b.rate)
			if latency > 4*quiet || b.rate <= minRate {
				t.Fatalf("calls take %v instead of %v, at %.0f bytes per second", latency, quiet, b.rate)
			}
		}
		// The workload itself becomes slower.
		for range 2 * time.Minute / sampleInterval {
			b.update(Signals{}, 10*quiet, b.rate)
		}
		if b.rate != 4*cpuRate {
			t.Errorf("harmless work gets %.2f of 8 CPUs, want half", b.rate/cpuRate)
		}
	}
}
