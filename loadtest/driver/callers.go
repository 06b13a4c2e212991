package driver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Call sends one item. An error counts as a refusal, unless it is [client.ErrUnknown].
type Call[T any] func(context.Context, grpc.ClientConnInterface, T) (duplicate bool, err error)

// callers send a feed as unary calls. Each takes its next item itself, because passing it through a lane's goroutines
// costs more CPU per call.
type callers[T any] struct {
	*run[T]
	// calls is the context of the calls, which outlast the sending.
	calls   context.Context
	abandon context.CancelFunc
	// end stops the sending. Its cause is io.EOF if that is complete.
	end     context.CancelCauseFunc
	running sync.WaitGroup
	busy    atomic.Int64

	// turn is held while a caller waits for the next item's time. It guards the feed and the fields below.
	turn          turn
	schedule      *schedule
	mix           mix[T]
	started, sent int
}

// send returns when no further call will start.
func (c *callers[T]) send(ctx context.Context, s *schedule) error {
	c.calls, c.abandon = context.WithCancel(context.Background())
	ctx, c.end = context.WithCancelCause(ctx)
	c.turn.free.L, c.schedule, c.mix = new(sync.Mutex), s, newMix[T](c.o)
	c.start(ctx)
	<-ctx.Done()
	c.turn.take() // after the caller that has it
	c.turn.pass()
	if err := context.Cause(ctx); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// start adds a caller.
func (c *callers[T]) start(ctx context.Context) {
	own := c.started
	c.started++
	c.running.Go(func() {
		for more := true; more; {
			more = c.next(ctx, own)
		}
	})
}

// next makes one call, and reports whether the sending goes on. At full speed, a caller keeps to its own connection, so
// that calls that were answered together share a write. With a rate, few callers may run, so they use all in turn.
func (c *callers[T]) next(ctx context.Context, conn int) bool {
	c.turn.take()
	item, at, err := c.take(ctx)
	if err != nil {
		c.end(err)
		c.turn.pass()
		return false
	}
	if !at.unpaced {
		conn = c.sent
	}
	c.turn.pass()
	result := c.call(c.o.Conns[conn%len(c.o.Conns)], item)
	c.tally.answer(at.span, time.Since(at.due), result)
	if c.busy.Add(-1) == int64(c.o.Callers-1) {
		c.tally.pressure.release()
	}
	return true
}

// take waits until the next item is due, and counts it as sent. It leaves a caller for the item after it, if it may.
func (c *callers[T]) take(ctx context.Context) (item T, at slot, err error) {
	if ctx.Err() != nil {
		return item, at, ctx.Err()
	}
	item, err = c.feed.Next()
	c.schedule.feedEnded = c.schedule.feedEnded || errors.Is(err, io.EOF)
	if err != nil {
		return item, at, fmt.Errorf("event feed: %w", err)
	}
	if c.schedule.batchSize() == 0 {
		return item, at, io.EOF
	}
	at = c.schedule.take(1)
	if err := c.tally.await(ctx, at, 1); err != nil {
		return item, at, err
	}
	for _, next := range c.mix.reads([]T{item}, at) {
		c.queueRead(ctx, next)
	}
	if at.unpaced {
		at.due = time.Now()
	} else {
		c.tally.sentPaced.Add(1)
	}
	c.tally.sent.Add(1)
	c.sent++
	switch int(c.busy.Add(1)) {
	case c.o.Callers:
		c.tally.pressure.hold()
	case c.started:
		c.start(ctx)
	}
	return item, at, nil
}

func (c *callers[T]) call(conn grpc.ClientConnInterface, item T) client.BatchResult {
	call := c.feed.Call
	if call == nil {
		call = c.publish
	}
	result := client.BatchResult{Events: 1}
	duplicate, err := call(c.calls, conn, item)
	if err != nil {
		result.Exceptions = []client.Exception{{Err: err}}
	} else if duplicate {
		result.Duplicates = 1
	}
	return result
}

// publish is the default call. A failure ends the run, and the event may or may not be journaled.
func (c *callers[T]) publish(ctx context.Context, conn grpc.ClientConnInterface, item T) (duplicate bool, _ error) {
	request := &granaryv1.PublishRequest{Events: c.feed.Events(c.o.Source, []T{item})}
	response, err := granaryv1.NewEventServiceClient(conn).Publish(ctx, request)
	if err == nil {
		err = status.ErrorProto(response.GetResults()[0].GetStatus())
	}
	if err != nil {
		c.end(err)
		return false, client.ErrUnknown
	}
	return false, nil
}

// drain waits for the calls, and cancels those that outlast ctx.
func (c *callers[T]) drain(ctx context.Context) error {
	defer c.abandon()
	defer context.AfterFunc(ctx, c.abandon)()
	c.running.Wait()
	return nil
}

// turn is a lock that is held while sleeping, which a sync.Mutex cannot be in virtual time. A channel would hand it to
// the longest waiter, and those switches cost CPU.
type turn struct {
	free sync.Cond
	held bool
}

func (t *turn) take() {
	t.free.L.Lock()
	defer t.free.L.Unlock()
	for t.held {
		t.free.Wait()
	}
	t.held = true
}

func (t *turn) pass() {
	t.free.L.Lock()
	defer t.free.L.Unlock()
	t.held = false
	t.free.Signal()
}
