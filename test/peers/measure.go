package main

import (
	"cmp"
	"context"
	"fmt"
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

// observer is a server that reports on itself.
type observer interface {
	metrics(ctx context.Context) (metrics, error)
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
	if v.features.measure != nil {
		return driveFeatures(ctx, v, s.(featureServer), h)
	}
	if v.small {
		return driveSmall(ctx, v, s.(smallServer), h)
	}
	return drive(ctx, v, s, h)
}

// load is the generator's state during a run.
type load struct {
	variant
	sent         []total // by key
	feeds        []feed
	senders      []sender
	asker        *asker // nil without asks
	acknowledged atomic.Int64
	fail         context.CancelCauseFunc

	mu      sync.Mutex
	latency *hdrhistogram.Histogram // microseconds, since the last sample
}

// newLoad connects the lanes. fail must cancel ctx.
func newLoad(ctx context.Context, fail context.CancelCauseFunc, v variant, s server) (*load, error) {
	l := &load{variant: v, sent: make([]total, v.keys), fail: fail}
	l.latency = hdrhistogram.New(1, time.Hour.Microseconds(), 3)
	for lane := range v.lanes {
		send, err := s.connect(ctx, lane)
		if err != nil {
			return nil, err
		}
		l.senders = append(l.senders, send)
	}
	return l, nil
}

func drive(ctx context.Context, v variant, s server, h *host) (result, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	l, err := newLoad(ctx, fail, v, s)
	if err != nil {
		return nil, err
	}
	if v.asks > 0 {
		if l.asker, err = s.(*granaryServer).newAsker(); err != nil {
			return nil, err
		}
	}
	feeds := func() []feed { return newFeeds(ctx, v) }
	app, _ := s.(*appServer)
	if app != nil {
		feeds = func() []feed { return app.feeds(v.lanes, v.batch) }
	}
	if v.trained {
		if err := app.train(ctx, l); err != nil {
			return nil, err
		}
	}
	l.feeds = feeds()
	if v.history > 0 || v.warmUp > 0 {
		warmUp := func() error { return cmp.Or(l.await(ctx, int64(v.history)), sleep(ctx, v.warmUp)) }
		if err := l.during(ctx, warmUp); err != nil {
			return nil, err
		}
		if v.rate > 0 {
			l.feeds = feeds() // pacing starts again at position 0
		}
	}
	r, err := l.observe(ctx, s, h)
	if err == nil && app != nil {
		err = app.finish(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	return r, recount(ctx, s, l.sent, !v.cards && !v.app)
}

// during sends until wait returns, and then waits for all answers.
func (l *load) during(ctx context.Context, wait func() error) error {
	sending, stop := context.WithCancel(ctx)
	var lanes sync.WaitGroup
	for lane := range l.lanes {
		lanes.Go(func() { l.send(ctx, sending, lane) })
	}
	if l.asker != nil {
		lanes.Go(func() {
			if err := l.asker.run(ctx, sending); err != nil {
				l.fail(err)
			}
		})
	}
	if err := wait(); err != nil {
		l.fail(err)
	}
	stop()
	draining, drained := context.WithCancel(ctx)
	defer drained()
	go l.failIfStalled(draining)
	lanes.Wait()
	return context.Cause(ctx)
}

// failIfStalled lets a server take its time with a backlog, as long as it answers.
func (l *load) failIfStalled(ctx context.Context) {
	for seen := l.acknowledged.Load(); sleep(ctx, stallTimeout) == nil; seen = l.acknowledged.Load() {
		if l.acknowledged.Load() == seen {
			l.fail(fmt.Errorf("no answer for %v", stallTimeout))
		}
	}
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
		l.mu.Lock() // the lanes of an app share their keys
		for _, m := range b.events {
			l.sent[m.Probe].add(m.Amount)
		}
		l.mu.Unlock()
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
			l.record(due, len(b.events))
			<-window
		})
	}
	for range l.window {
		acquire()
	}
}

// record counts n events that are acknowledged now.
func (l *load) record(due time.Time, n int) {
	took := min(time.Since(due), time.Hour)
	l.mu.Lock()
	_ = l.latency.RecordValue(took.Microseconds()) // within range
	l.mu.Unlock()
	l.acknowledged.Add(int64(n))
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

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
