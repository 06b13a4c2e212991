package admission

import (
	"context"
	"errors"
	"math"
	runtimemetrics "runtime/metrics"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
)

func overload() Signals { return Signals{L0Sublevels: maxL0Sublevels} }

func start(t *testing.T, sample func() Signals) *Controller {
	c := New(sample)
	go c.Run(t.Context())
	time.Sleep(10 * idleSampleInterval)
	return c
}

// work runs workers that can process 250 MiB/s each for ten seconds, and returns each class's rate in MiB/s.
func work(t *testing.T, c *Controller, workers ...Class) (rates [classCount]float64) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, class := range workers {
		wg.Go(func() {
			for c.Wait(ctx, class, Quantum) == nil {
				mu.Lock()
				rates[class] += Quantum / 10.0 / (1 << 20)
				mu.Unlock()
				time.Sleep(time.Millisecond)
			}
		})
	}
	wg.Wait()
	return rates
}

func near(got, want float64) bool { return math.Abs(got-want) <= want*0.15 }

func TestSharesUnderOverload(t *testing.T) {
	for _, test := range []struct {
		workers []Class
		want    [classCount]float64
	}{
		{[]Class{Maintenance}, [classCount]float64{0, 0, 8}},
		{[]Class{Recovery}, [classCount]float64{16 + 8, 0, 0}},
		{[]Class{Recovery, Rebalance, Maintenance}, [classCount]float64{16 + 8*16/21.0, 8 * 4 / 21.0, 8 / 21.0}},
		{append(slices.Repeat([]Class{Maintenance}, 20), Rebalance), [classCount]float64{0, 6.4, 1.6}},
		{append(slices.Repeat([]Class{Rebalance}, 20), Maintenance), [classCount]float64{0, 6.4, 1.6}},
		{append(slices.Repeat([]Class{Maintenance}, 20), Storage), [classCount]float64{0, 0, 4, 4}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, overload)
			work(t, c, Rebalance) // idle classes must not save up credit
			if got := work(t, c, test.workers...); !slices.EqualFunc(got[:], test.want[:], near) {
				t.Errorf("%v: got %.2f MiB/s, want %.2f", test.workers, got, test.want)
			}
		})
	}
}

func TestDiscountedSealingOutrunsABackfill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, overload)
		var steps atomic.Int64
		go func() {
			for c.Wait(t.Context(), Storage, Quantum/32) == nil {
				steps.Add(1)
				select {
				case <-time.After(2 * time.Millisecond):
				case <-t.Context().Done():
				}
			}
		}()
		work(t, c, slices.Repeat([]Class{Maintenance}, 32)...)
		if steps.Load() < 2000 {
			t.Errorf("%d steps of 2 ms in 10 s", steps.Load())
		}
	})
}

func TestBudgetFollowsEachSignal(t *testing.T) {
	for _, test := range []struct{ healthy, overloaded Signals }{
		{Signals{SchedulerLatency: time.Millisecond}, Signals{SchedulerLatency: 20 * time.Millisecond}},
		{Signals{L0Sublevels: 4}, Signals{L0Sublevels: 12}},
		{Signals{FsyncLatency: 100 * time.Microsecond}, Signals{FsyncLatency: 5 * time.Millisecond}},
		{Signals{FsyncLatency: 80 * time.Millisecond}, Signals{FsyncLatency: 400 * time.Millisecond}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var load atomic.Value
			load.Store(test.healthy)
			c := start(t, func() Signals { return load.Load().(Signals) })
			expect := func(s Signals, want float64) {
				load.Store(s)
				work(t, c, Rebalance)
				if got := work(t, c, Rebalance)[Rebalance]; !near(got, want) {
					t.Errorf("%+v: got %.1f MiB/s, want %v", s, got, want)
				}
			}
			expect(test.healthy, 250)
			expect(test.overloaded, 8)
			expect(test.healthy, 250)
		})
	}
}

func TestUsualFsyncLatency(t *testing.T) {
	var b budget
	b.observeFsync(time.Millisecond, false)
	b.observeFsync(time.Minute, false)
	if !b.observeFsync(10*time.Millisecond, true) {
		t.Error("one stall hides later overload")
	}
	for range 2 * time.Minute / sampleInterval {
		b.observeFsync(10*time.Millisecond, true)
	}
	if b.observeFsync(10*time.Millisecond, true) {
		t.Error("a lasting change still counts as overload")
	}
}

func TestWaitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		running, stop := context.WithTimeout(t.Context(), 2*time.Second)
		defer stop()
		c := New(overload)
		go c.Run(running)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := c.Wait(ctx, Rebalance, 1<<30); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after the deadline: %v", err)
		}
		if c.grant() != 0 {
			t.Error("the cancelled request is still queued")
		}
		if err := c.Wait(t.Context(), Rebalance, 1<<30); !errors.Is(err, ErrStopped) {
			t.Errorf("after stopping: %v", err)
		}
	})
}

func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, overload)
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(c)
		if err := c.Wait(t.Context(), Rebalance, 2*minRate); err != nil {
			t.Fatal(err)
		}
		families, err := registry.Gather()
		got := map[string]float64{}
		for _, f := range families {
			for _, m := range f.GetMetric() {
				got[f.GetName()] += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
		for name, want := range map[string]float64{
			"budget_bytes_per_second": minRate, "bytes_total": 2 * minRate,
			"wait_seconds_total": 2, "overload_seconds_total": 22,
		} {
			if v := got["granary_admission_"+name]; err != nil || !near(v, want) {
				t.Errorf("%s = %v, %v; want %v", name, v, err, want)
			}
		}
	})
}

func TestSamplerReadsTheStore(t *testing.T) {
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem(), DisableAutomaticCompactions: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	sample := Sampler(db.Metrics)
	if err := errors.Join(db.Set([]byte("k"), nil, pebble.Sync), db.Flush()); err != nil {
		t.Fatal(err)
	}
	if s := sample(); s.L0Sublevels != 1 || s.FsyncLatency <= 0 || s.FsyncMedian <= 0 {
		t.Errorf("after a write: %+v", s)
	}
	if s := sample(); s.FsyncLatency != 0 {
		t.Errorf("without writes: %+v", s)
	}
}

func TestP99Between(t *testing.T) {
	histogram := func(counts [3]uint64) *runtimemetrics.Float64Histogram {
		return &runtimemetrics.Float64Histogram{Counts: counts[:], Buckets: []float64{math.Inf(-1), 1, 2, math.Inf(1)}}
	}
	for after, want := range map[[3]uint64]time.Duration{
		{0, 0, 500}: 0, {0, 5, 501}: time.Second, {0, 990, 510}: time.Second, {0, 989, 511}: 2 * time.Second,
	} {
		if got := p99Between(histogram([3]uint64{0, 0, 500}), histogram(after)); got != want {
			t.Errorf("%v: got %v, want %v", after, got, want)
		}
	}
}

// Consistency checks give up after a timeout, and a node with many shards starts more than its share admits.
func TestCancelledRequestsDoNotStarveTheirClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, overload)
		var wg sync.WaitGroup
		var admitted atomic.Int64
		for range 32 {
			wg.Go(func() {
				for start := time.Now(); time.Since(start) < 30*time.Second; {
					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
					if c.Wait(ctx, Maintenance, Quantum) == nil {
						admitted.Add(Quantum)
					}
					cancel()
				}
			})
		}
		work(t, c, Rebalance)
		admitted.Store(0)
		work(t, c, Rebalance)
		if got := float64(admitted.Load()) / 10 / (1 << 20); !near(got, 1.6) {
			t.Errorf("got %.2f MiB/s, want 1.6", got)
		}
		wg.Wait()
	})
}

func TestCeiling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, func() Signals { return Signals{} })
		c.SetCeiling(32 << 20)
		if got := work(t, c, Rebalance)[Rebalance]; !near(got, 32) || !near(float64(c.Granted()), 10*32<<20) {
			t.Errorf("ceiling of 32 MiB/s: got %.1f MiB/s, %d bytes", got, c.Granted())
		}
		c.SetCeiling(1) // below the minimum
		want := []float64{16 + 8*16/21.0, 8 * 4 / 21.0, 8 / 21.0, 0}
		if got := work(t, c, Recovery, Rebalance, Maintenance); !slices.EqualFunc(got[:], want, near) {
			t.Errorf("lowest ceiling: got %.2f MiB/s, want %.2f", got, want)
		}
		c.SetCeiling(0)
		if got := work(t, c, Rebalance)[Rebalance]; got < 128 {
			t.Errorf("no ceiling: got %.1f MiB/s", got)
		}
	})
}
