// Package statefulset makes a cluster's members follow the size of their Kubernetes StatefulSet (docs/adr/0060).
//
// Invariant: it drains a node only after reading a spec that excludes the node's pod, and whose size is at least the
// replication factor.
package statefulset

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/internal/retry"
)

// Tests shorten these.
var (
	stopInterval  = time.Second
	watchInterval = 5 * time.Second
	// readTimeout is how long a stopping node tries to read the StatefulSet before it assumes a restart.
	readTimeout = 30 * time.Second
	// returnTimeout is how long nodes that are all terminating wait for a pod to return.
	returnTimeout = 30 * time.Second
)

// Cluster is the cluster as this node sees it.
type Cluster interface {
	View() *overview.View
	Drain(ctx context.Context, node string, force, cancel bool) (overview.Drain, error)
}

// Peers are the cluster's nodes in gossip, and the links to them.
type Peers interface {
	Seen() []membership.Member
	Linked(node uint64) bool
}

// Follower drains the nodes that the StatefulSet no longer has, and delays the stop of a node that is still needed.
type Follower struct {
	Set     *Client
	Cluster Cluster
	Peers   Peers
	// Announce marks this node as terminating in gossip.
	Announce func()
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
			set, err := f.Set.get(ctx)
			if err == nil {
				resumed = resumed || f.Set.surplus(f.Set.pod, set) || f.cancelDrain(ctx)
				f.drainDown(ctx, view, set)
			} else if !failing && ctx.Err() == nil {
				f.Logger.Warn("cannot read the StatefulSet; scaling in would not drain", "error", err)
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

func (f *Follower) drainDown(ctx context.Context, view *overview.View, set *spec) {
	if set.Replicas < view.ReplicationFactor {
		return
	}
	for _, n := range view.Nodes {
		if !downAndNotDraining(n) || !f.Set.surplus(n.Name, set) {
			continue
		}
		_, err := f.Cluster.Drain(ctx, n.Name, false, false)
		if err != nil {
			f.Logger.Info("cannot drain a removed pod yet", "pod", n.Name, "error", err)
		}
	}
}

// PrepareStop returns when the node may stop, or when ctx is done. It reads the StatefulSet again while it waits,
// because a second change may overtake the first.
//
// No error of the API server means that the cluster is being deleted: tokens expire, and a set can be deleted without
// its pods. Nor does a deletion cause one, because a namespace loses its pods first. What shows a deletion is that
// every node is terminating and none returns.
func (f *Follower) PrepareStop(ctx context.Context) {
	f.Announce()
	var set *spec
	start, peerRan, logged := time.Now(), time.Now(), ""
	// The first sleep lets nodes that are told to stop together learn of each other.
	for !f.Left() && retry.Sleep(ctx, stopInterval) {
		latest, err := f.Set.get(ctx)
		if err == nil {
			set = latest
		}
		now := time.Now()
		if slices.ContainsFunc(f.Peers.Seen(), runningPeer) {
			peerRan = now
		}

		var obstacle string
		switch view := f.Cluster.View(); {
		case now.Sub(peerRan) > returnTimeout:
			f.Logger.Warn("stopping, because all other nodes are terminating or down and no pod has returned")
		case set == nil && now.Sub(start) < readTimeout:
			obstacle = fmt.Sprint("cannot read the StatefulSet: ", err)
		case set == nil:
			obstacle = f.awaitSpare(view)
		case set.Replicas < view.ReplicationFactor:
		case f.Set.surplus(f.Set.pod, set):
			obstacle = f.drain(ctx)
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
	}
}

func runningPeer(m membership.Member) bool {
	return !m.Self && m.Status.Up() && !m.Terminating && !m.Leaving
}

// drain starts this node's drain if necessary, and returns what the stop waits for.
func (f *Follower) drain(ctx context.Context) string {
	if self(f.Cluster.View()).Drain == overview.Stays {
		_, err := f.Cluster.Drain(ctx, f.Set.pod, false, false)
		if err != nil {
			return fmt.Sprint("the StatefulSet no longer has this pod, but the drain cannot start: ", err)
		}
	}
	return "the StatefulSet no longer has this pod, so this node is draining"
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

// awaitSpare returns "" if the quorums hold without this node. Terminating nodes stop in the order of their ids, so
// that no two count on each other.
func (f *Follower) awaitSpare(view *overview.View) string {
	stopsFirst := map[uint64]bool{}
	for _, m := range f.Peers.Seen() {
		if m.Leaving || m.Terminating && m.Node < view.Self {
			stopsFirst[m.Node] = true
		}
	}
	if view.NeedsVote(view.Self, func(node uint64) bool { return f.Peers.Linked(node) && !stopsFirst[node] }) {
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
