package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// sample holds the counters at one moment, and the latencies since the previous sample.
type sample struct {
	at                        time.Time
	events, server, generator float64
	p50, p99                  float64
	written, logged           float64 // bytes per replica; only measured for decisions
	metrics                   metrics
}

func (l *load) sample(ctx context.Context, s server, h *host) (c sample, err error) {
	if o, ok := s.(observer); ok && l.lanes > 0 { // a scrape would show in the CPU time of idle nodes
		if c.metrics, err = o.metrics(ctx); err != nil {
			return c, err
		}
	}
	if c.server, err = h.cpuSeconds(); err != nil {
		return c, err
	}
	if l.app || l.small {
		written, err := h.writtenBytes()
		if err != nil {
			return c, err
		}
		c.written, c.logged = written/l.replicas(), c.metrics.sum("granary_store_wal_bytes_total")/l.replicas()
	}
	if p, ok := s.(*smallPostgres); ok {
		err = p.conn.QueryRow(ctx, "SELECT (pg_current_wal_insert_lsn() - '0/0')::float8").Scan(&c.logged)
		if err != nil {
			return c, err
		}
	}
	c.generator = ownCPU(syscall.RUSAGE_SELF)
	l.mu.Lock()
	defer l.mu.Unlock()
	c.at, c.events = time.Now(), float64(l.acknowledged.Load())
	c.p50, c.p99 = float64(l.latency.ValueAtPercentile(50))/1e3, float64(l.latency.ValueAtPercentile(99))/1e3
	l.latency.Reset()
	return c, err
}

// since returns the figures of the time between two samples. Latencies are those of the later one.
func (c sample) since(first sample) result {
	events, seconds := c.events-first.events, c.at.Sub(first.at).Seconds()
	r := result{cores: (c.server - first.server) / seconds}
	if events == 0 {
		return r
	}
	r[rate], r[p50], r[p99] = events/seconds, c.p50, c.p99
	r[serverCPU] = (c.server - first.server) * 1e6 / events
	r[generatorCPU] = (c.generator - first.generator) * 1e6 / events
	if c.written > 0 {
		r[writtenBytes] = (c.written - first.written) / events
	}
	if c.logged > 0 {
		r[logBytes] = (c.logged - first.logged) / events
	}
	if c.metrics != nil {
		perEvent := func(name string) float64 { return (c.metrics.sum(name) - first.metrics.sum(name)) / events }
		r[allocs], r[allocBytes] = perEvent(mallocsMetric), perEvent(allocBytesMetric)
		r[snapshots] = 1000 * perEvent("granary_snapshots_total")
		r[sealed] = c.metrics.sum(sealedMetric) - first.metrics.sum(sealedMetric)
		if frames := perEvent("granary_peer_frames_total"); frames > 0 { // the sender and the receiver both count
			r[peerFrames], r[peerMessages] = frames/2, perEvent("granary_peer_messages_total")/2
		}
	}
	return r
}

// observe measures from the first request to the last answer, with nothing in flight at either end. Answers come in
// bursts, so a window cut from a running load could be off by everything in flight.
func (l *load) observe(ctx context.Context, s server, h *host) (result, error) {
	var profiler sync.WaitGroup
	o, observed := s.(observer)
	if observed && l.profile != "" {
		profiler.Go(func() {
			err := l.profileIntervals(ctx, o)
			if err != nil {
				l.fail(fmt.Errorf("CPU profile: %w", err))
			}
		})
	}
	first, err := l.sample(ctx, s, h)
	if err != nil {
		return nil, err
	}
	r, samples := result{}, []sample{first}
	var behind float64 // events that were due but not acknowledged when the interval's time was up
	endInterval := func(i int) error {
		c, err := l.sample(ctx, s, h)
		if samples = append(samples, c); err == nil && l.intervals > 1 {
			fmt.Fprintf(os.Stderr, "\n  interval %d of %d: %s; ", i, l.intervals, r.addInterval(i, samples, behind))
		}
		return err
	}
	if err := l.during(ctx, func() (err error) {
		for i := 1; i <= l.intervals && err == nil; i++ {
			// An interval without an answer has no latency, so it lasts until there is one.
			err = cmp.Or(sleep(ctx, l.duration), l.await(ctx, int64(samples[i-1].events)+1))
			behind = max(l.rate*time.Since(first.at).Seconds()-(float64(l.acknowledged.Load())-first.events), 0)
			if err == nil && i < l.intervals {
				err = endInterval(i)
			}
		}
		return err
	}); err != nil {
		return nil, err
	}
	if err := endInterval(l.intervals); err != nil {
		return nil, err
	}
	last := samples[l.intervals]
	maps.Copy(r, last.since(first))
	if l.intervals > 1 {
		r[aging], r[backlog] = last.p99/max(r[p99.in(2)], 1e-3), behind
		r.addWorstInterval(l.intervals)
		// Sealing and compactions come in waves, so one interval would not show their average cost.
		late := last.since(samples[l.intervals/2])
		r[lateCPU] = late[serverCPU]
		if last.written > 0 {
			r[lateWritten] = late[writtenBytes]
		}
		if l.burstCPU > 0 {
			r[sustainedCPU] = late[serverCPU] / l.burstCPU
		}
	}
	if l.asker != nil {
		maps.Copy(r, l.asker.result)
	}
	if observed || l.small {
		r[memory], err = h.peakMiB()
	}
	profiler.Wait()
	return r, cmp.Or(err, context.Cause(ctx))
}

// profileIntervals saves a profile of each interval, so that the worst one can be compared with the others.
func (l *load) profileIntervals(ctx context.Context, o observer) error {
	if l.intervals == 1 || l.duration < time.Second { // a profile takes whole seconds
		return o.profile(ctx, l.profile, l.duration*time.Duration(l.intervals))
	}
	for i := 1; i <= l.intervals; i++ {
		file := fmt.Sprintf("%s-interval-%02d.pprof", strings.TrimSuffix(l.profile, ".pprof"), i)
		err := o.profile(ctx, file, l.duration)
		if err != nil {
			return err
		}
	}
	return nil
}

// addWorstInterval compares the highest p99 of the recorded intervals with their median.
func (r result) addWorstInterval(intervals int) {
	var values []float64
	for i := 1; i <= intervals; i++ {
		values = append(values, r[p99.in(i)])
	}
	s := summarize(values)
	r[medianP99], r[worstP99], r[worstToMedian] = s.Median, s.Max, s.Max/max(s.Median, 1e-3)
}

// addInterval records the figures between the samples i-1 and i, and describes them.
func (r result) addInterval(i int, samples []sample, behind float64) string {
	in := samples[i].since(samples[i-1])
	r[p99.in(i)], r[rate.in(i)], r[serverCPU.in(i)], r[backlog.in(i)] = in[p99], in[rate], in[serverCPU], behind
	text := fmt.Sprintf("p99 %s ms, %s events/s, %s server µs/event, backlog %.0f",
		number(in[p99]), number(in[rate]), number(in[serverCPU]), behind)
	for _, f := range []figure{logBytes, writtenBytes} {
		if in[f] > 0 {
			r[f.in(i)] = in[f]
			text += ", " + in.describe(f)
		}
	}
	if debts := samples[i].metrics[debtMetric]; len(debts) > 0 {
		r[sealingDebt.in(i)] = slices.Max(debts)
		text += fmt.Sprintf(", sealing debt %.2f", debts)
	}
	return text
}
