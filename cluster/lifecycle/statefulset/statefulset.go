// Package statefulset makes a cluster's members follow the size of their Kubernetes StatefulSet (docs/adr/0060).
//
// Invariant: it drains a node only after reading a size that excludes the node's pod, and that is at least the
// replication factor.
package statefulset

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/internal/retry"
)

// Tests shorten these.
var (
	stopInterval  = time.Second
	watchInterval = 5 * time.Second
	// sizeTimeout is how long a stopping node tries to read the size before it assumes a restart.
	sizeTimeout = 30 * time.Second
)

// Cluster is the cluster as this node sees it.
type Cluster interface {
	View() *overview.View
	Drain(ctx context.Context, node string, force, cancel bool) (overview.Drain, error)
}

// Follower drains the nodes that the StatefulSet no longer has, and delays the stop of a node that is still needed.
type Follower struct {
	Set     *Client
	Cluster Cluster
	// Staying reports whether another node is connected and has not announced its shutdown.
	Staying func(node uint64) bool
	// Left reports whether this node has left the cluster.
	Left   func() bool
	Logger *slog.Logger
}

// Run cancels a drain from before this start, and then drains the removed pods that are down and so cannot drain
// themselves. It returns when ctx is done.
func (f *Follower) Run(ctx context.Context) {
	resumed, failing := false, false
	for {
		view := f.Cluster.View()
		if !f.Left() && (!resumed || slices.ContainsFunc(view.Nodes, downAndNotDraining)) {
			size, err := f.Set.size(ctx)
			if err == nil {
				resumed = resumed || f.Set.surplus(f.Set.pod, size) || f.cancelDrain(ctx)
				f.drainDown(ctx, view, size)
			} else if !failing && ctx.Err() == nil {
				f.Logger.Warn("cannot read the size of the StatefulSet; scaling in would not drain", "error", err)
			}
			failing = err != nil
		}
		if !retry.Sleep(ctx, watchInterval) {
			return
		}
	}
}

func downAndNotDraining(n overview.Node) bool {
	return n.Status == overview.Down && n.Drain == overview.Stays
}

// cancelDrain reports whether the cluster has answered. It asks even if this node knows of no drain, because its copy
// of the placement may be from before one.
func (f *Follower) cancelDrain(ctx context.Context) bool {
	_, err := f.Cluster.Drain(ctx, f.Set.pod, false, true)
	var refusal *answer.Refusal
	return err == nil || errors.As(err, &refusal) && refusal.RetryAfter == 0
}

func (f *Follower) drainDown(ctx context.Context, view *overview.View, size int) {
	if size < view.ReplicationFactor {
		return
	}
	for _, n := range view.Nodes {
		if !downAndNotDraining(n) || !f.Set.surplus(n.Name, size) {
			continue
		}
		_, err := f.Cluster.Drain(ctx, n.Name, false, false)
		if err != nil {
			f.Logger.Info("cannot drain a removed pod yet", "pod", n.Name, "error", err)
		}
	}
}

// PrepareStop returns when the node may stop, or when ctx is done. It reads the size again while it waits, because a
// second change may overtake the first.
func (f *Follower) PrepareStop(ctx context.Context) {
	const unknown = -1
	size, start, logged := unknown, time.Now(), ""
	for !f.Left() {
		latest, err := f.Set.size(ctx)
		if errors.Is(err, errGone) {
			f.Logger.Warn("stopping without a drain", "error", err)
			return
		}
		if err == nil {
			size = latest
		}

		var obstacle string
		switch view := f.Cluster.View(); {
		case size == unknown && time.Since(start) < sizeTimeout:
			obstacle = "cannot read the size of the StatefulSet"
		case size == unknown:
			obstacle = f.awaitSpare(view)
		case size < view.ReplicationFactor:
			return
		case f.Set.surplus(f.Set.pod, size):
			obstacle = f.drain(ctx, size)
		default:
			obstacle = f.awaitRestart(ctx, view)
		}
		if obstacle == "" {
			return
		}
		if obstacle != logged {
			f.Logger.Warn("not stopping yet: " + obstacle)
			logged = obstacle
		}
		if !retry.Sleep(ctx, stopInterval) {
			return
		}
	}
}

// drain starts this node's drain if necessary, and returns what the stop waits for.
func (f *Follower) drain(ctx context.Context, size int) string {
	if self(f.Cluster.View()).Drain == overview.Stays {
		_, err := f.Cluster.Drain(ctx, f.Set.pod, false, false)
		if err != nil {
			return fmt.Sprintf("the StatefulSet has shrunk to %d pods, but the drain cannot start: %v", size, err)
		}
	}
	return fmt.Sprintf("the StatefulSet has shrunk to %d pods, so this node is draining", size)
}

// awaitRestart returns what the stop of a pod that will return waits for, or "".
func (f *Follower) awaitRestart(ctx context.Context, view *overview.View) string {
	switch self(view).Drain {
	case overview.Draining:
		f.cancelDrain(ctx) // if this fails, the next start tries again
	case overview.Drained:
		return "this node is drained and about to leave"
	case overview.Stays, overview.Left:
	}
	return f.awaitSpare(view)
}

func (f *Follower) awaitSpare(view *overview.View) string {
	if view.NeedsVote(view.Self, f.Staying) {
		return "a shard would lose its quorum without this node; see granary status"
	}
	return ""
}

func self(view *overview.View) overview.Node {
	for _, n := range view.Nodes {
		if n.ID == view.Self {
			return n
		}
	}
	return overview.Node{Drain: overview.Left}
}
