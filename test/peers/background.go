package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// maxOpenCalls is high enough that no call waits for the answer to another.
	maxOpenCalls = 100_000
	// idleCores is the CPU use below which a node has no work left.
	idleCores = 0.1
	// settleTimeout bounds the wait for the rest of a phase's work.
	settleTimeout = 30 * time.Minute
)

// backgroundRun measures single calls to one node beside each kind of background work.
type backgroundRun struct {
	*smallGranary
	feed *appFeed
	load *load
	// The counts of the current phase.
	degradedCalls, refusedCalls atomic.Int64
}

// driveBackground stores the history with the streams of l, and then runs the phases.
func driveBackground(ctx context.Context, l *load, f *appFeed, s *smallGranary) (result, error) {
	b := &backgroundRun{smallGranary: s, feed: f, load: l}
	r, err := b.measureStreams(ctx)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "\n  streams: %s; ", r.describe(l.figures...))
	conn, err := dialStock(s.addresses[0])
	if err != nil {
		return nil, err
	}
	s.host.closeLater(conn)
	service := appv1.NewAppServiceClient(conn)
	l.lanes, l.window = 1, maxOpenCalls
	l.senders = []sender{func(one batch, done func(error)) {
		go func() { done(b.call(ctx, service, one)) }()
	}}
	for _, p := range phases {
		in, err := b.runPhase(ctx, p)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.name, err)
		}
		r.addPhase(p.name, in)
		fmt.Fprintf(os.Stderr, "\n  %s: %s; ", p.name, in.describe(p50, p99, degraded, refused, workSeconds, cutOff))
	}
	return r, nil
}

// measureStreams stores the history, and returns the costs of a fifth as many further payments.
func (b *backgroundRun) measureStreams(ctx context.Context) (result, error) {
	l := b.load
	err := l.store(ctx, b.feed, l.history)
	if err != nil {
		return nil, err
	}
	var profiler errgroup.Group
	if l.profile != "" {
		profiler.Go(func() error { return b.profile(ctx, l.profile, l.duration) })
	}
	r, err := b.sampled(ctx, func() error { return l.store(ctx, b.feed, int(b.feed.unique)+l.history/5) })
	if err != nil {
		return nil, err
	}
	r[memory], err = b.host.peakMiB()
	r[memoryBytes] = r[memory] * (1 << 20) / float64(b.feed.unique)
	return r, cmp.Or(err, profiler.Wait())
}

// sampled returns the figures of the requests that send makes.
func (b *backgroundRun) sampled(ctx context.Context, send func() error) (result, error) {
	first, err := b.load.sample(ctx, b, b.host)
	if err != nil {
		return nil, err
	}
	err = send()
	if err != nil {
		return nil, err
	}
	last, err := b.load.sample(ctx, b, b.host)
	r := last.since(first)
	r[answered] = last.events - first.events
	return r, err
}

// call repeats a payment until it is decided, so a refusal also counts in the latency.
func (b *backgroundRun) call(ctx context.Context, service appv1.AppServiceClient, one batch) error {
	request := &appv1.SendEventsRequest{App: b.app, Event: "payment", Events: one.payments}
	attempts := 0
	return rpcretry.Call(ctx, settleTimeout, func() error {
		response, err := service.SendEvents(ctx, request)
		attempts++
		switch {
		case err != nil && attempts == 1:
			b.refusedCalls.Add(1)
		case err == nil && len(response.Decisions[0].Unavailable) > 0:
			b.degradedCalls.Add(1)
		}
		return err
	})
}

// runPhase starts on an idle node, and returns once its work has ended.
func (b *backgroundRun) runPhase(ctx context.Context, p phase) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, b.v.duration+settleTimeout)
	defer cancel()
	err := b.step(ctx, p.before)
	if err != nil {
		return nil, err
	}
	err = b.awaitIdle(ctx)
	if err != nil {
		return nil, err
	}
	r, err := b.callBeside(ctx, p)
	if err != nil {
		return nil, err
	}
	return r, b.step(ctx, p.after)
}

func (b *backgroundRun) step(ctx context.Context, optional step) error {
	if optional == nil {
		return nil
	}
	return optional(b, ctx)
}

// callBeside makes calls until the work is done or the phase's time is up.
func (b *backgroundRun) callBeside(ctx context.Context, p phase) (result, error) {
	l := b.load
	l.feeds = b.feed.feeds(1, 1)
	var work *job
	r, err := b.sampled(ctx, func() error {
		before := l.acknowledged.Load()
		work = startJob(ctx, l.duration, p.cancelable, func(ctx context.Context) error { return p.work(b, ctx) })
		return l.during(ctx, func() error {
			<-work.measured
			return l.await(ctx, before+1) // a phase without an answer has no latency
		})
	})
	if err != nil {
		return nil, err
	}
	r[degraded], r[refused] = float64(b.degradedCalls.Swap(0)), float64(b.refusedCalls.Swap(0))
	err = <-work.done
	r[workSeconds], r[cutOff] = min(work.took, l.duration).Seconds(), 0
	if work.took >= l.duration && p.name != quiet {
		r[cutOff] = 1
	}
	return r, err
}

// job is work with a time limit.
type job struct {
	// measured is closed when the work has ended or the time is up.
	measured <-chan struct{}
	// done gets the result when the work has ended. took is valid from then on.
	done chan error
	took time.Duration
}

// startJob cancels work at the limit if it can be canceled, which is no error. Other work continues to its end.
func startJob(ctx context.Context, limit time.Duration, cancelable bool, work func(context.Context) error) *job {
	begin := time.Now()
	limited, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(limit, cancel) // gRPC would pass a deadline to the server, where it may expire first
	if cancelable {
		ctx = limited
	}
	j := &job{measured: limited.Done(), done: make(chan error, 1)}
	go func() {
		defer cancel()
		err := work(ctx)
		inTime := timer.Stop()
		if cancelable && !inTime {
			err = nil
		}
		j.took = time.Since(begin)
		j.done <- err
	}()
	return j
}

// awaitIdle waits for what earlier work has left behind, such as compactions.
func (b *backgroundRun) awaitIdle(ctx context.Context) error {
	window := min(b.v.duration, 3*time.Second)
	for {
		before, err := b.host.cpuSeconds()
		if err != nil {
			return err
		}
		err = sleep(ctx, window)
		if err != nil {
			return fmt.Errorf("the node is not idle: %w", err)
		}
		after, err := b.host.cpuSeconds()
		if err != nil || after-before < idleCores*window.Seconds() {
			return err
		}
	}
}

// phaseFigures are reported for each phase.
var phaseFigures = []figure{answered, p50, p99, slowdown, degraded, refused, workSeconds, cutOff}

// addPhase records the figures of a phase, and the worst or the sum of all so far. The quiet phase must be first.
func (r result) addPhase(name string, in result) {
	in[slowdown] = in[p99] / cmp.Or(r[p99.beside(quiet)], in[p99])
	for _, f := range phaseFigures {
		r[f.beside(name)] = in[f]
	}
	r[slowdown] = max(r[slowdown], in[slowdown])
	r[degraded] += in[degraded]
	r[refused] += in[refused]
}
