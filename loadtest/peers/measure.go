package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// server is a running system under test.
type server interface {
	// connect returns the sender of a lane.
	connect(ctx context.Context, lane int) (sender, error)
	// read returns the stored state of each key.
	read(ctx context.Context, keys []uint32) ([]total, error)
}

// sender sends batches in order, and calls done once when a batch is durable or has failed.
type sender func(b batch, done func(error))

// observer is a server that reports on its Go runtime.
type observer interface {
	// allocated returns the objects and bytes that were allocated so far.
	allocated(ctx context.Context) (objects, bytes float64, err error)
	profile(ctx context.Context, file string, d time.Duration) error
}

// stallTimeout ends a run whose server has stopped answering.
const stallTimeout = time.Minute

// measure runs one variant on new servers. It fails unless every event is acknowledged and the recount matches.
func measure(ctx context.Context, v variant) (r result, err error) {
	h, err := newHost(v.dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = h.close(err) }()
	s, err := v.start(ctx, h)
	if err != nil {
		return nil, err
	}
	syscall.Sync() // or this run would pay for the writes of the previous one
	return drive(ctx, v, s, h)
}

// load is the generator's state during a run.
type load struct {
	variant
	sent         []total // by key
	feeds        []feed
	senders      []sender
	acknowledged atomic.Int64
	fail         context.CancelCauseFunc

	mu      sync.Mutex
	latency *hdrhistogram.Histogram // microseconds, since the last sample
}

func drive(ctx context.Context, v variant, s server, h *host) (result, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	l := &load{variant: v, sent: make([]total, v.keys), fail: fail}
	l.latency = hdrhistogram.New(1, time.Hour.Microseconds(), 3)
	l.feeds = newFeeds(ctx, v)
	for lane := range v.lanes {
		send, err := s.connect(ctx, lane)
		if err != nil {
			return nil, err
		}
		l.senders = append(l.senders, send)
	}
	if v.history > 0 || v.warmUp > 0 {
		warmUp := func() error { return cmp.Or(l.await(ctx, int64(v.history)), sleep(ctx, v.warmUp)) }
		if err := l.during(ctx, warmUp); err != nil {
			return nil, err
		}
	}
	r, err := l.observe(ctx, s, h)
	if err != nil {
		return nil, err
	}
	return r, recount(ctx, s, l.sent, !v.cards)
}

// during sends until wait returns, and then waits for all answers.
func (l *load) during(ctx context.Context, wait func() error) error {
	sending, stop := context.WithCancel(ctx)
	var lanes sync.WaitGroup
	for lane := range l.lanes {
		lanes.Go(func() { l.send(ctx, sending, lane) })
	}
	if err := wait(); err != nil {
		l.fail(err)
	}
	stop()
	stalled := time.AfterFunc(stallTimeout, func() { l.fail(fmt.Errorf("no answer for %v", stallTimeout)) })
	defer stalled.Stop()
	lanes.Wait()
	return context.Cause(ctx)
}

// send runs one lane until sending ends and all its batches are answered. With a rate, latency counts from the time
// at which a batch was due, so a stalled server cannot hide its backlog.
func (l *load) send(ctx, sending context.Context, lane int) {
	window := make(chan struct{}, l.window)
	acquire := func() bool {
		select {
		case window <- struct{}{}:
			return true
		case <-ctx.Done():
			return false
		}
	}
	begin := time.Now()
	for sending.Err() == nil {
		b := l.feeds[lane](sending.Done())
		if len(b.events) == 0 || !acquire() {
			break
		}
		for _, m := range b.events {
			l.sent[m.Probe].add(m.Amount)
		}
		due := time.Now()
		if l.rate > 0 {
			due = begin.Add(time.Duration(float64(b.position) / l.rate * float64(time.Second)))
			if sleep(ctx, time.Until(due)) != nil {
				return
			}
		}
		l.senders[lane](b, func(err error) {
			if err != nil {
				l.fail(err)
			}
			took := min(time.Since(due), time.Hour)
			l.mu.Lock()
			_ = l.latency.RecordValue(took.Microseconds()) // within range
			l.mu.Unlock()
			l.acknowledged.Add(int64(len(b.events)))
			<-window
		})
	}
	for range l.window {
		acquire()
	}
}

// sample holds the counters at one moment, and the latencies since the previous sample.
type sample struct {
	at                                        time.Time
	events, server, generator, objects, bytes float64
	p50, p99                                  float64
}

func (l *load) sample(ctx context.Context, s server, h *host) (c sample, err error) {
	if o, ok := s.(observer); ok && l.lanes > 0 { // a scrape would show in the CPU time of idle nodes
		if c.objects, c.bytes, err = o.allocated(ctx); err != nil {
			return c, err
		}
	}
	if c.server, err = h.cpuSeconds(); err != nil {
		return c, err
	}
	var usage syscall.Rusage
	err = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	c.generator = float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
	l.mu.Lock()
	defer l.mu.Unlock()
	c.at, c.events = time.Now(), float64(l.acknowledged.Load())
	c.p50, c.p99 = float64(l.latency.ValueAtPercentile(50))/1e3, float64(l.latency.ValueAtPercentile(99))/1e3
	l.latency.Reset()
	return c, err
}

// await waits until n events are acknowledged.
func (l *load) await(ctx context.Context, n int64) error {
	seen, since := l.acknowledged.Load(), time.Now()
	for seen < n && l.lanes > 0 {
		if err := sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
		if now := l.acknowledged.Load(); now > seen {
			seen, since = now, time.Now()
		} else if time.Since(since) > stallTimeout {
			return fmt.Errorf("no answer for %v", stallTimeout)
		}
	}
	return nil
}

// observe measures from the first request to the last answer, with nothing in flight at either end. Answers come in
// bursts, so a window cut from a running load could be off by everything in flight.
func (l *load) observe(ctx context.Context, s server, h *host) (result, error) {
	var profiler sync.WaitGroup
	o, observed := s.(observer)
	if observed && l.profile != "" {
		profiler.Go(func() {
			if err := o.profile(ctx, l.profile, l.duration*time.Duration(l.intervals)); err != nil {
				l.fail(fmt.Errorf("CPU profile: %w", err))
			}
		})
	}
	first, err := l.sample(ctx, s, h)
	if err != nil {
		return nil, err
	}
	r, last := result{}, first
	endInterval := func(i int) (err error) {
		if last, err = l.sample(ctx, s, h); err == nil && l.intervals > 1 {
			r[intervalP99(i)] = last.p99
			fmt.Fprintf(os.Stderr, "\n  interval %d of %d: p99 %s ms; ", i, l.intervals, number(last.p99))
		}
		return err
	}
	if err := l.during(ctx, func() (err error) {
		for i := 1; i <= l.intervals && err == nil; i++ {
			// An interval without an answer has no latency, so it lasts until there is one.
			err = cmp.Or(sleep(ctx, l.duration), l.await(ctx, int64(last.events)+1))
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
	events, seconds := last.events-first.events, last.at.Sub(first.at).Seconds()
	r[cores] = (last.server - first.server) / seconds
	if events > 0 {
		r[rate], r[p50], r[p99] = events/seconds, last.p50, last.p99
		r[serverCPU] = (last.server - first.server) * 1e6 / events
		r[generatorCPU] = (last.generator - first.generator) * 1e6 / events
	}
	if l.intervals > 1 {
		r[aging] = last.p99 / max(r[intervalP99(2)], 1e-3)
	}
	if observed {
		if events > 0 {
			r[allocs], r[allocBytes] = (last.objects-first.objects)/events, (last.bytes-first.bytes)/events
		}
		r[memory], err = h.peakMiB()
	}
	profiler.Wait()
	return r, cmp.Or(err, context.Cause(ctx))
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
