package driver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/loadtest/ledger"
)

// run is one call of [Run]: one goroutine reads the feed and deals it out to lanes, each of which has a producer.
// A run of single calls has [callers] instead.
type run[T any] struct {
	feed  Feed[T]
	o     Options
	begin time.Time
	lanes []*lane[T]
	tally *tally
	sent  *ledger.Sent // nil if nothing is kept

	reads      chan read[T]
	readWindow chan struct{} // holds a token for each unfinished unpaced read
}

// batch is some items of one lane, and when they should be sent.
type batch[T any] struct {
	items []T
	slot
}

// ahead is how many full batches may wait for a lane.
const ahead = 4

// lane is one producer with the owners that are its own.
type lane[T any] struct {
	run      *run[T]
	producer Producer[T]
	notes    *ledger.Lane // nil if nothing is kept
	queue    chan batch[T]
	filling  []T
	mix      mix[T]
	// window holds a token for each unanswered unpaced batch, so that its latency excludes the wait in the client's
	// queue. For a paced batch, that wait counts.
	window     chan struct{}
	unanswered atomic.Int64 // batches
}

func newRun[T any](feed Feed[T], o Options) (*run[T], error) {
	r := &run[T]{feed: feed, o: o, tally: newTally(o)}
	if !o.Forget && feed.Note != nil {
		r.sent = ledger.NewSent(o.Source, ledger.SentOptions{})
	}
	if o.Callers > 0 {
		return r, nil
	}
	for i := range o.Streams {
		producer, err := feed.connect(o.Conns[i%len(o.Conns)], o)
		if err != nil {
			return nil, errors.Join(err, r.close())
		}
		l := &lane[T]{run: r, producer: producer, queue: make(chan batch[T], ahead), mix: newMix[T](o)}
		if r.sent != nil {
			l.notes = r.sent.Lane()
		}
		l.window = make(chan struct{}, o.Window)
		r.lanes = append(r.lanes, l)
	}
	return r, nil
}

// close stops the producers. What has no answer by then gets none.
func (r *run[T]) close() error {
	var errs []error
	for _, l := range r.lanes {
		errs = append(errs, l.producer.Close())
	}
	return errors.Join(errs...)
}

// errTimeUp ends a run that lasted as long as it should.
var errTimeUp = errors.New("the run's duration has elapsed")

func (r *run[T]) run(ctx context.Context, progress func(Progress)) error {
	limited, cancel := r.start(ctx)
	defer cancel()
	stopProgress := r.reportProgress(progress)
	finishReads := r.startReaders(limited)
	send, drain := r.stream, r.drain
	if r.o.Callers > 0 {
		c := &callers[T]{run: r}
		send, drain = c.send, c.drain
	}
	s := &schedule{plan: r.tally.plan, begin: r.begin}
	err := send(limited, s)
	r.tally.stop(s.dueBy(time.Now()))
	// A paced batch stands for the time until the next one, so the run does not end with the last send.
	if err == nil && retry.Sleep(ctx, time.Until(s.end())) {
		r.tally.cover(s.end())
	}
	if cause := context.Cause(limited); cause != nil && (err == nil || errors.Is(err, limited.Err())) {
		err = cause
	}
	if errors.Is(err, errTimeUp) {
		err = nil
	}
	// Also a run that was called off waits for what is under way: its ledger should leave little open.
	draining, giveUp := context.WithTimeout(context.WithoutCancel(ctx), r.o.Drain)
	defer giveUp()
	err = cmp.Or(err, drain(draining))
	finishReads()
	err = cmp.Or(err, r.close())
	stopProgress()
	return err
}

// start begins the run, and returns the context in which it goes on until its time is up.
func (r *run[T]) start(ctx context.Context) (context.Context, context.CancelFunc) {
	r.begin = time.Now()
	r.tally.begin, r.tally.from = r.begin, r.begin.Add(r.o.WarmUp)
	if r.o.For == 0 {
		return context.WithCancel(ctx)
	}
	length := r.o.WarmUp + r.o.For
	if !r.tally.plan[len(r.tally.plan)-1].unpaced {
		length += min(overtime, r.o.Drain)
	}
	return context.WithDeadlineCause(ctx, r.begin.Add(length), errTimeUp)
}

// stream sends the feed over the lanes.
func (r *run[T]) stream(ctx context.Context, s *schedule) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return r.deal(ctx, s) })
	for _, l := range r.lanes {
		group.Go(func() error { return l.send(ctx) })
	}
	return group.Wait()
}

// deal reads the feed and gives each lane its owners' events, in batches.
func (r *run[T]) deal(ctx context.Context, s *schedule) error {
	defer func() {
		for _, l := range r.lanes {
			close(l.queue)
		}
	}()
	// pass queues a lane's full batches and, at the end of the feed, the rest. It is false once the schedule ends.
	pass := func(l *lane[T], all bool) (more bool, err error) {
		for {
			size := s.batchSize()
			n := min(size, len(l.filling))
			if n == 0 || n < size && !all {
				return size > 0, nil
			}
			b := batch[T]{l.filling[:n], s.take(n)}
			l.filling = append(make([]T, 0, size), l.filling[n:]...)
			select {
			case l.queue <- b:
			case <-ctx.Done():
				return false, ctx.Err()
			}
		}
	}
	for {
		h, err := r.feed.Next()
		if errors.Is(err, io.EOF) {
			s.feedEnded = true
			break
		}
		if err != nil {
			return fmt.Errorf("event feed: %w", err)
		}
		l := r.lanes[laneOf(r.feed.Owner(h), len(r.lanes))]
		l.filling = append(l.filling, h)
		if more, err := pass(l, false); !more {
			return err
		}
	}
	for _, l := range r.lanes {
		if more, err := pass(l, true); !more {
			return err
		}
	}
	return nil
}

// laneOf spreads owners over lanes (multiplicative hashing, so that numbers with a pattern spread too).
func laneOf(owner uint32, lanes int) int {
	return int(uint64(owner*2654435769) * uint64(lanes) >> 32)
}

// send publishes the batches of a lane when they are due.
func (l *lane[T]) send(ctx context.Context) error {
	for b := range l.queue {
		if err := l.publish(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

func (l *lane[T]) publish(ctx context.Context, b batch[T]) error {
	t := l.run.tally
	if err := t.await(ctx, b.slot, len(b.items)); err != nil {
		return err
	}
	if l.unanswered.Add(1) > int64(l.run.o.Window) {
		defer t.pressure.hold()()
	}
	if b.unpaced {
		select {
		case l.window <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		b.due = time.Now()
	}
	var note *ledger.Batch
	if l.notes != nil {
		notes := make([]ledger.Note, len(b.items))
		for i, h := range b.items {
			notes[i] = l.run.feed.Note(h)
		}
		note = l.notes.Note(notes)
	}
	t.sent.Add(uint64(len(b.items)))
	reads := l.mix.reads(b.items, b.slot)
	err := l.producer.Send(ctx, b.items, func(result client.BatchResult) {
		l.unanswered.Add(-1)
		if b.unpaced {
			<-l.window
		}
		exceptions := t.answer(b.span, time.Since(b.due), result)
		if note != nil {
			note.Answer(exceptions)
		}
	})
	if err != nil {
		t.sent.Add(-uint64(len(b.items)))
		if note != nil {
			note.Withdraw()
		}
		return err
	}
	if !b.unpaced {
		t.sentPaced.Add(uint64(len(b.items)))
	}
	for _, next := range reads {
		l.run.queueRead(ctx, next)
	}
	return nil
}

// drain waits for answers until ctx ends. Running out of time is no error: it shows as unknown outcomes.
func (r *run[T]) drain(ctx context.Context) error {
	var group errgroup.Group
	for _, l := range r.lanes {
		group.Go(func() error {
			if err := l.producer.Flush(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
				return err
			}
			return nil
		})
	}
	return group.Wait()
}

// reportProgress calls progress now and then, until the function that it returns is called, and by that once more.
func (r *run[T]) reportProgress(progress func(Progress)) (stop func()) {
	var reporter sync.WaitGroup
	done := make(chan struct{})
	tell := func(last bool) {
		if last {
			r.tally.reopenInterval(r.o.Every / 2)
		}
		p := r.tally.interval()
		p.Reconnects = r.reconnects()
		progress(p)
	}
	reporter.Go(func() {
		ticker := time.NewTicker(r.o.Every)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				tell(false)
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		reporter.Wait()
		tell(true)
	}
}

func (r *run[T]) reconnects() uint64 {
	var n uint64
	for _, l := range r.lanes {
		if p, ok := l.producer.(reconnecting); ok {
			n += p.Stats().Reconnects
		}
	}
	return n
}

func (r *run[T]) report() *Report {
	report := r.tally.report()
	report.Source, report.Ledger, report.Reconnects = r.o.Source, r.sent, r.reconnects()
	report.Generator = r.tally.pressure.report(report.Latency)
	// At full speed, a cluster that is the limit keeps the windows full. A short run cannot fill them.
	if r.tally.sentPaced.Load() == 0 && report.Sent > uint64(2*r.o.Streams*r.o.Window*r.o.Batch) {
		report.Generator.Bottleneck = r.tally.pressure.held < r.tally.stopped.Sub(r.begin)/10
	}
	return report
}
