package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/network/linkhealth"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/telemetry/metrics"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/tasks"
	"github.com/granary-dev/granary/persistence"
)

const repairPoll = 500 * time.Millisecond

// CheckHealth updates whether the node is fit to lead. It runs every second.
func (c *Controller) CheckHealth() {
	problem := c.problem()
	c.unfit.Store(problem != "")
	problem = cmp.Or(problem, c.Network.LinkProblem(c.Network.LinkView(), c.Engine.Node))
	reason, changed := c.Health.Observe(time.Now(), problem)
	if !changed {
		return
	}
	if reason != "" {
		c.log.Warn("this node is degraded; transferring leadership to healthy nodes", "why", reason)
	} else {
		c.log.Info("this node is healthy again and eligible to lead")
	}
	c.Engine.Changed.Notify()
}

// ProbeLinks also compares the node's delays with those of its peers. It runs every [linkhealth.Interval].
func (c *Controller) ProbeLinks() {
	busy := metrics.CPUTime() / time.Duration(runtime.GOMAXPROCS(0))
	delays := c.Engine.Slowness.Tick(time.Now(), busy, c.peers())
	c.Network.ProbeLinks(linkhealth.Self{Unfit: c.unfit.Load() || c.stopping.Load(), DelayMillis: delays,
		Overloaded: c.Meter.Flow.Overloaded(time.Now())})
}

// CheckSpeed returns an error if this node is slow and another can take its calls.
func (c *Controller) CheckSpeed() error {
	problem := c.Engine.Slowness.Problem()
	if problem == "" || !slices.ContainsFunc(c.peers(), func(p leadership.Peer) bool { return p.Fit }) {
		return nil
	}
	return fmt.Errorf("this node is degraded because %s: send calls to another node", problem)
}

func (c *Controller) peers() (peers []leadership.Peer) {
	table, view := c.dir.Placement(), c.Network.LinkView()
	if table == nil {
		return nil
	}
	for m := range table.Members() {
		if m.ID != c.Engine.Node {
			peers = append(peers, leadership.Peer{Fit: view.MayLead(m.ID), DelayMillis: view.DelayMillis[m.ID]})
		}
	}
	return peers
}

func (c *Controller) problem() string {
	if err := routing.Takes(c.Engine.Store); err != nil {
		return err.Error()
	}
	if c.Engine.Scheduler.Stalled.Load() {
		return leadership.DiskStalled
	}
	return cmp.Or(peer.ClockProblem(c.Network.ClockOffset()), c.Versions.Missing(), c.Engine.Slowness.Problem())
}

// StartRepair runs Repair in the background, unless it is running. A failed repair stops the node.
func (c *Controller) StartRepair(cause error) {
	if c.repairing.Swap(true) {
		return
	}
	c.log.Error("corrupt table in the store; rebuilding the affected replicas from peers", "error", cause)
	c.Engine.Tasks.Go(func(ctx context.Context) {
		defer c.repairing.Store(false)
		c.Engine.Tasks.Fail(c.Repair(ctx, cause))
	})
}

// Repair finds the replicas that a corrupt table affects, and has them rebuilt one at a time.
func (c *Controller) Repair(ctx context.Context, cause error) error {
	store := c.Engine.Store
	if err := store.Check(ctx, persistence.MetaShard); errors.Is(err, entry.ErrCorrupt) {
		return c.unrepairable(err)
	}
	rebuilt := 0
	for _, r := range c.Engine.All() {
		if c.rebuild(ctx, r) {
			rebuilt++
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if rebuilt == 0 {
		return c.unrepairable(cause)
	}
	store.Mended()
	c.log.Warn("rebuilt corrupt replicas", "replicas", rebuilt)
	return nil
}

// rebuild quarantines a corrupt replica once its shard can spare it, and waits for the replacement.
func (c *Controller) rebuild(ctx context.Context, r *replica.Replica) bool {
	old := r.Status()
	if old.ID == 0 {
		return false
	}
	if old.Err == nil {
		err := c.Engine.Store.Check(ctx, r.Shard)
		redundant := func() bool { return c.dir.Redundant(r.Shard) }
		if !errors.Is(err, entry.ErrCorrupt) || !tasks.Poll(ctx, repairPoll, redundant) {
			return false
		}
		r.Post(err)
	}
	return tasks.Poll(ctx, repairPoll, func() bool {
		st := r.Status()
		return st.ID != 0 && st.ID != old.ID && st.Err == nil && st.Applied > 0
	})
}

func (c *Controller) unrepairable(err error) error {
	return fmt.Errorf("data directory %s: a corrupt table holds data that other nodes cannot restore: %w; "+
		"start with an empty directory and the same node.name", c.Engine.DataDir, err)
}
