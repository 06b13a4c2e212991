package rank

import (
	"context"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
)

// waitingClock advances by each timeout, as if no shard responded.
type waitingClock struct{ now time.Time }

func (c *waitingClock) Now() time.Time { return c.now }

func (c *waitingClock) Wait(_ context.Context, _ <-chan struct{}, timeout time.Duration) bool {
	c.now = c.now.Add(timeout)
	return false
}

func TestRankingWaitsInFullOnlyOnce(t *testing.T) {
	clock := &waitingClock{}
	s := &Service{Grains: &shardcall.Grains{Caller: shardcall.Caller{Clock: clock}}}
	for _, want := range []time.Duration{rankTimeout + 3*probeTimeout, 4 * probeTimeout} {
		store, start := &rankStore{Service: s, ctx: t.Context()}, clock.now
		for shard := range uint64(4) {
			_ = store.await(shard, clock.now, func(ctx context.Context) error { return s.Grains.Await(ctx, nil) })
		}
		if got := clock.now.Sub(start); got != want {
			t.Errorf("four rounds waited for %v, want %v", got, want)
		}
	}
}
