package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"runtime/debug"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/persistence/retention"
)

// coroutines run blocking code as part of the world: one at a time, and resumed only by its events.
type coroutines struct {
	world *world
	yield func(func() bool) bool // of the one that runs
	stops []func()
	alive int
	// longestPause, if set, makes a waiting coroutine notice sooner that it can continue.
	longestPause time.Duration
}

// coroutineStopped unwinds a coroutine at the end of a failed run.
type coroutineStopped struct{}

func (c *coroutines) spawn(f func()) {
	next, stop := iter.Pull(func(yield func(func() bool) bool) {
		defer func() {
			if p := recover(); p != nil && p != (coroutineStopped{}) {
				panic(fmt.Sprintf("%v\n%s", p, debug.Stack()))
			}
		}()
		c.yield = yield
		f()
		c.alive--
	})
	var poll func(ready func() bool, pause time.Duration)
	poll = func(ready func() bool, pause time.Duration) {
		c.world.after(c.world.between(pause/2, pause), func() {
			if !ready() {
				poll(ready, retry.Next(pause, time.Millisecond, cmp.Or(c.longestPause, 50*time.Millisecond)))
			} else if ready, ok := next(); ok {
				poll(ready, time.Millisecond)
			}
		})
	}
	c.alive, c.stops = c.alive+1, append(c.stops, stop)
	poll(func() bool { return true }, time.Millisecond)
}

func (c *coroutines) await(ready func() bool) {
	yield := c.yield
	if !yield(ready) {
		panic(coroutineStopped{})
	}
	c.yield = yield
}

func (c *coroutines) sleep(longest time.Duration) {
	end := c.world.now + c.world.between(0, longest)
	c.await(func() bool { return c.world.now >= end })
}

// join runs the world until all coroutines have returned. stuck says what it means if they do not.
func (c *coroutines) join(stuck string) bool {
	w := c.world
	if w.until(w.now+5*time.Minute, func() bool { return c.alive == 0 }); c.alive > 0 && !w.over {
		w.fail("no progress: five minutes after the faults ended, %s", stuck)
	}
	return !w.over
}

func (c *coroutines) stop() {
	for _, stop := range c.stops {
		stop()
	}
}

// brokerHost is the clock and the router of a broker, for one life of a node.
type brokerHost struct {
	routing.Router
	node  *node
	tasks *coroutines
}

// Now implements [shardcall.Clock].
func (h brokerHost) Now() time.Time { return time.UnixMicro(h.node.clock()) }

// Wait implements [shardcall.Clock].
func (h brokerHost) Wait(_ context.Context, c <-chan struct{}, timeout time.Duration) (received bool) {
	w := h.node.world
	end := w.now + timeout
	h.tasks.await(func() bool {
		select {
		case <-c:
			received = h.node.alive
		default:
		}
		return received || !h.node.alive || w.now >= end
	})
	return received
}

// Publish implements [routing.Router].
func (h brokerHost) Publish(_ context.Context, shard uint64, b *actors.Batch, _ bool) error {
	if !h.node.alive {
		return routing.ErrStopping
	}
	return h.node.publish(shard, b)
}

// Read implements [routing.Router].
func (h brokerHost) Read(shard uint64, r *actors.Read) error {
	if !h.node.alive {
		return routing.ErrStopping
	}
	return h.Router.Read(shard, r)
}

// GiveUp implements [routing.Router].
func (h brokerHost) GiveUp(shard uint64, b *actors.Batch) {
	if h.node.alive {
		h.Router.GiveUp(shard, b)
	}
}

// GiveUpRead implements [routing.Router].
func (h brokerHost) GiveUpRead(shard uint64, r *actors.Read) {
	if h.node.alive {
		h.Router.GiveUpRead(shard, r)
	}
}

// Entries implements [routing.Router]. The call blocks on a goroutine, which runs only while the world does not.
func (h brokerHost) Entries(
	ctx context.Context, shard uint64, after routing.Place, upto uint64, maxBytes int,
) ([]*entry.Reader, routing.Place, error) {
	if !h.node.alive {
		return nil, after, routing.ErrStopping
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var entries []*entry.Reader
	var end routing.Place
	var err error
	done := make(chan struct{})
	go func() {
		entries, end, err = h.Router.Entries(ctx, shard, after, upto, maxBytes)
		close(done)
	}()
	if synctest.Wait(); !h.Wait(ctx, done, time.Minute) {
		return nil, after, routing.ErrStopping
	}
	if err != nil && (errors.Is(err, routing.ErrSegmentMissing) || h.node.world.storage.explains(err.Error())) {
		return nil, after, routing.ErrOverloaded // injected damage, which the archiver repairs
	}
	return entries, end, err
}

// archiverClock waits on one of the archiver's coroutines.
type archiverClock struct{ brokerHost }

// Wait implements [shardcall.Clock].
func (a archiverClock) Wait(_ context.Context, c <-chan struct{}, _ time.Duration) bool {
	w := a.node.world
	for end := w.now + patience; w.now < end; w.sleep(10 * time.Millisecond) {
		select {
		case <-c:
			return true
		default:
		}
	}
	return false
}

// topicRetention starts once all subscriptions exist, because they are expected to get every message.
func (n *node) topicRetention(
	ctx context.Context, shard uint64, p retention.Policies, now int64,
) (retention.Policies, map[string]retention.Filter, error) {
	if !n.world.subscribed {
		return p, nil, nil
	}
	return broker.New(n.world.catalog, n.requests, archiverClock{brokerHost{node: n}}).Retention(ctx, shard, p, now)
}
