package driver

import (
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
)

// Call sends one event and returns its outcome.
type Call[T any] func(context.Context, grpc.ClientConnInterface, T) client.BatchResult

// callers is a [Producer] that makes concurrent unary calls, over all connections in turn.
type callers[T any] struct {
	call    Call[T]
	conns   []grpc.ClientConnInterface
	count   int64
	idle    *semaphore.Weighted
	sent    int
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
}

// Callers returns a [Workload.Connect] for a run with one stream and batches of one event. Options.Window is then the
// number of calls in flight.
func Callers[T any](call Call[T]) func(grpc.ClientConnInterface, Options) Producer[T] {
	return func(_ grpc.ClientConnInterface, o Options) Producer[T] {
		c := &callers[T]{call: call, conns: o.Conns, count: int64(o.Window)}
		c.idle = semaphore.NewWeighted(c.count)
		c.ctx, c.stop = context.WithCancel(context.Background())
		return c
	}
}

// Send implements [Producer].
func (c *callers[T]) Send(ctx context.Context, batch []T, done func(client.BatchResult)) error {
	if len(batch) != 1 {
		return errors.New("single calls cannot be batched")
	}
	err := c.idle.Acquire(ctx, 1)
	if err != nil {
		return err
	}
	conn := c.conns[c.sent%len(c.conns)]
	c.sent++
	c.running.Go(func() {
		defer c.idle.Release(1)
		done(c.call(c.ctx, conn, batch[0]))
	})
	return nil
}

// Flush implements [Producer].
func (c *callers[T]) Flush(ctx context.Context) error {
	err := c.idle.Acquire(ctx, c.count)
	if err == nil {
		c.idle.Release(c.count)
	}
	return err
}

// Close implements [Producer].
func (c *callers[T]) Close() error {
	c.stop()
	c.running.Wait()
	return nil
}

// Stats implements [Producer]. Unary calls have no stream that could reconnect.
func (c *callers[T]) Stats() client.Stats { return client.Stats{} }
