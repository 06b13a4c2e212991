package controller

import (
	"context"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/tasks"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// maxPreparing is how many targets are prepared at once.
	maxPreparing      = 4
	prepareTimeout    = 5 * time.Second
	prepareAllTimeout = 10 * time.Second
	resignTimeout     = 15 * time.Second
)

// Transfer moves one leadership and reports whether another node leads afterwards.
func (c *Controller) Transfer(ctx context.Context, m leadership.Move) (moved bool) {
	start := time.Now()
	t := leadership.Begin(start, m, c.Engine.Get(m.Shard))
	if t == nil {
		return false
	}
	c.Transfers.Add(1)
	step := func() bool {
		moved = c.ledElsewhere(m.Shard)
		inputs, finished := t.Step(time.Now(), moved)
		c.Engine.Submit(inputs...)
		return finished
	}
	if !tasks.Poll(ctx, leadership.PollInterval, step) {
		t.End()
	}
	c.log.Debug("leadership transfer finished", "shard", multiraft.ShardName(m.Shard), "to", placement.NodeOf(m.To),
		"done", moved, "took", time.Since(start))
	return moved
}

func (c *Controller) ledElsewhere(shard uint64) bool {
	leader, ok := c.dir.Leader(shard)
	return ok && leader != c.Engine.Node
}

// TransferAll prepares each target within timeout, and then starts the confirmed transfers together. A client's batch
// waits for its slowest shard, so it waits only once.
func (c *Controller) TransferAll(ctx context.Context, moves []leadership.Move, timeout time.Duration,
	confirm func(m leadership.Move, ready bool) bool,
) {
	preparing, cancel := context.WithTimeout(ctx, prepareAllTimeout)
	defer cancel()
	var wg sync.WaitGroup
	ready, limit := make([]bool, len(moves)), make(chan struct{}, maxPreparing)
	for i, m := range moves {
		limit <- struct{}{}
		wg.Go(func() {
			ready[i] = c.Prepare(preparing, m, timeout)
			<-limit
		})
	}
	wg.Wait()
	var confirmed []leadership.Move
	for i, m := range moves {
		if confirm(m, ready[i]) {
			confirmed = append(confirmed, m)
		}
	}
	for _, m := range confirmed {
		wg.Go(func() { c.Transfer(ctx, m) })
	}
	wg.Wait()
}

// evacuate asks the target first. Reports lag, and two nodes that degrade together would swap their shards.
func (c *Controller) evacuate(ctx context.Context, m leadership.Move) {
	asking, cancel := context.WithTimeout(ctx, peer.PingTimeout)
	defer cancel()
	_, healthy := c.askReady(asking, m, &peerv1.ReadyRequest{Shard: m.Shard})
	if c.Engine.Changed.Notify(); healthy {
		c.Transfer(ctx, m)
	}
}

// AnnounceStop keeps peers from giving this node more to lead.
func (c *Controller) AnnounceStop() {
	c.stopping.Store(true)
	c.Network.Members.SetLeaving()
}

// Resign transfers every leadership that has a successor, including any that arrives meanwhile.
func (c *Controller) Resign(ctx context.Context) {
	c.AnnounceStop()
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	stays := func(node uint64) bool { return !c.Network.Stopping()[node] }
	healthy := func(node uint64) bool { return stays(node) && c.dir.Degraded(node) == "" }
	for ctx.Err() == nil && c.Engine.Refresh(ctx) {
		counts := map[uint64]int{}
		for _, r := range c.Engine.All() {
			leader, _ := c.dir.Leader(r.Shard)
			counts[leader]++
		}
		moves := leadership.Spread(c.dir.Groups().Led, c.dir.LeaderRank, counts, healthy, stays)
		if len(moves) == 0 {
			return
		}
		c.TransferAll(ctx, moves, prepareAllTimeout, func(m leadership.Move, ready bool) bool {
			return ready || stays(placement.NodeOf(m.To))
		})
		retry.Sleep(ctx, 2*multiraft.TickInterval)
	}
}
