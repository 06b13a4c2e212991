package controller

import (
	"context"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/tasks"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	readyPoll = 50 * time.Millisecond
	// stateBatchBytes is the size at which a message of grain states is full.
	stateBatchBytes = 256 << 10
	// States are gathered in steps, between which the shard serves. A shard that misses gatherTimeout is transferred
	// without them.
	gatherPause   = 5 * time.Millisecond
	gatherTimeout = 2 * time.Second
)

// Prepare waits until a transfer's target has caught up, and sends it the states of the busy grains. It reports
// whether the target is ready. One without a known address is left for Raft to judge.
func (c *Controller) Prepare(ctx context.Context, m leadership.Move, timeout time.Duration) bool {
	node, r := placement.NodeOf(m.To), c.Engine.Get(m.Shard)
	if _, ok := c.Network.Address(node); !ok || r == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !c.Network.Stopping()[node] {
		ready, healthy := c.askReady(ctx, m, &peerv1.ReadyRequest{Shard: m.Shard, Applied: r.Status().Applied})
		if ready && healthy {
			return c.sendStates(ctx, m, gatherStates(ctx, r))
		}
		if !healthy || !retry.Sleep(ctx, readyPoll) {
			break
		}
	}
	return false
}

func gatherStates(ctx context.Context, r *replica.Replica) *actors.Sharing {
	for out, more := new(actors.Sharing), true; ; retry.Sleep(ctx, gatherPause) {
		step, cancel := context.WithTimeout(ctx, gatherTimeout)
		ok := r.Inspect(step, func(s *actors.Shard) { more = s.Share(out) })
		if cancel(); !ok {
			return &actors.Sharing{}
		}
		if !more {
			return out
		}
	}
}

func (c *Controller) sendStates(ctx context.Context, m leadership.Move, shared *actors.Sharing) bool {
	for states := shared.States; len(states) > 0; {
		request := &peerv1.ReadyRequest{Shard: m.Shard, Applied: shared.Index}
		for size := 0; len(states) > 0 && size < stateBatchBytes; states = states[1:] {
			request.States = append(request.States, &peerv1.GrainState{Grain: states[0].Grain, State: states[0].State})
			size += len(states[0].State)
		}
		if ready, healthy := c.askReady(ctx, m, request); !ready || !healthy {
			return false
		}
	}
	c.log.Debug("replica is ready to lead", "shard", m.Shard, "node", placement.NodeOf(m.To),
		"states", len(shared.States))
	return true
}

func (c *Controller) askReady(ctx context.Context, m leadership.Move, r *peerv1.ReadyRequest) (ready, healthy bool) {
	node := placement.NodeOf(m.To)
	addr, ok := c.Network.Address(node)
	if !ok {
		return false, false
	}
	response, err := c.Network.Links.Ready(ctx, addr, r)
	if err != nil {
		c.log.Debug("cannot query whether a node is ready to lead a shard", "node", node, "shard", m.Shard, "error", err)
		return false, false
	}
	c.dir.SetDegraded(node, response.GetAils())
	return response.GetReady(), response.GetAils() == ""
}

// Ready implements [transport.Control]. It is the target's side of Prepare.
func (c *Controller) Ready(ctx context.Context, _ transport.Hello, q *peerv1.ReadyRequest,
) (*peerv1.ReadyResponse, error) {
	response := &peerv1.ReadyResponse{Ails: c.Health.Degraded()}
	if !c.Engine.Running() || c.Engine.Get(q.GetShard()) == nil {
		return response, nil
	}
	r := c.Engine.Get(q.GetShard())
	// A replica whose worker or Raft loop is stuck must not look ready.
	response.Ready = c.Engine.Refresh(ctx) && r.Inspect(ctx, func(*actors.Shard) {}) &&
		r.Status().Applied+leadership.MaxLag >= q.GetApplied()
	if !response.Ready || len(q.GetStates()) == 0 {
		return response, nil
	}
	if !tasks.Poll(ctx, time.Millisecond, func() bool { return r.Status().Applied >= q.GetApplied() }) {
		return nil, ctx.Err()
	}
	states := make([]actors.SharedState, len(q.GetStates()))
	for i, s := range q.GetStates() {
		states[i] = actors.SharedState{Grain: s.GetGrain(), State: s.GetState()}
	}
	response.Ready = r.Inspect(ctx, func(s *actors.Shard) { s.TakeStates(c.dir.Now(), states) })
	return response, nil
}
