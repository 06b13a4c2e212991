package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/overview"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Move implements [gateway.Cluster]: the wish for the shard is changed as the planner would change it, with the version that this
// node knows, so that of two who want different things one is refused.
func (v *clusterView) Move(ctx context.Context, shard uint64, from, to string) (overview.Moved, error) {
	c := v.node.cluster
	if c == nil {
		return overview.Moved{}, &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.CannotMove,
			Message: "cannot move a replica: a standalone node has no peers"}
	}
	t := c.table.Load()
	var nodes [2]*placement.Node
	for i, name := range []string{from, to} {
		if nodes[i] = named(t, name); nodes[i] == nil {
			return overview.Moved{}, (&answer.Refusal{Code: codes.NotFound, Reason: answer.UnknownNode, Message: fmt.Sprintf("the cluster has no node %q", answer.Text(name, 64))}).With("node", answer.Text(name, 64))
		}
	}
	view := c.view(t)
	if view.Reports[shard].At == 0 && t.Shard(shard) != nil {
		return overview.Moved{}, changing(shard, "no leader of shard "+strconv.FormatUint(shard, 10)+" has reported yet")
	}
	d, err := placement.Move(view, shard, nodes[0].ID, nodes[1].ID)
	if err != nil {
		return overview.Moved{}, unmovable(shard, err)
	}
	ctx, end := context.WithTimeout(ctx, drainPatience)
	defer end()
	cmd := d.Command(commandID())
	r, err := c.propose(ctx, cmd)
	if err != nil {
		return overview.Moved{}, &answer.Refusal{Code: codes.Unavailable, Reason: answer.MetaNoAnswer,
			Message: "cannot record the move: " + err.Error(), RetryAfter: time.Second}
	}
	if err := placement.Refusal(cmd, r); err != nil {
		if r.GetOutcome() == metav1.Outcome_OUTCOME_OLD_VERSION {
			return overview.Moved{}, changing(shard, err.Error())
		}
		return overview.Moved{}, (&answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.CannotMove, Message: err.Error()}).With("shard", strconv.FormatUint(shard, 10))
	}
	v.node.opts.Logger.Info("replica move requested", "why", d.Why)
	return overview.Moved{Shard: shard, From: nodes[0].ID, To: nodes[1].ID, Version: r.GetValue(), HeldUntil: v.node.opts.Now().Add(placement.Hold)}, nil
}

// changing is the refusal of a move that may be had later.
func changing(shard uint64, why string) error {
	return (&answer.Refusal{Code: codes.Aborted, Reason: answer.ShardMoves, Message: why, RetryAfter: time.Second}).With("shard", strconv.FormatUint(shard, 10))
}

// unmovable is what the refusal of a move says to a client.
func unmovable(shard uint64, err error) error {
	var u *placement.Unmovable
	if !errors.As(err, &u) {
		return err
	}
	out := &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.CannotMove, Message: u.Why}
	switch u.Reason {
	case placement.UnderWay, placement.NotReported:
		return changing(shard, u.Why)
	case placement.UnknownShard:
		out.Code, out.Reason = codes.NotFound, answer.UnknownShard
	case placement.UnknownNode:
		out.Code, out.Reason = codes.NotFound, answer.UnknownNode
	case placement.NoReplica, placement.HasReplica, placement.GoesAway, placement.NotWell, placement.NoRoom, placement.SameZone:
	}
	return out.With("shard", strconv.FormatUint(shard, 10))
}

// Plan implements [gateway.Cluster]. Any node knows enough to say what would be changed; the one that leads the meta group does it.
func (v *clusterView) Plan() (p overview.Plan) {
	c := v.node.cluster
	if c == nil {
		return overview.Plan{Waits: []string{"standalone node: nothing to plan"}}
	}
	t := c.table.Load()
	ds, waits := placement.Explain(c.view(t), placement.Config{})
	for _, d := range ds {
		p.Next = append(p.Next, overview.PlannedChange{Why: d.Why, Shard: plannedShard(max(d.Set.GetShard(), d.Split.GetShard()))})
	}
	p.Waits = waits
	for _, made := range slices.Backward(t.Changes()) {
		p.Recent = append(p.Recent, overview.PlannedChange{Why: made.Why, Shard: plannedShard(made.Shard), At: time.UnixMicro(made.Time)})
	}
	return p
}

// plannedShard is a shard as clients know it; 0 for the meta group.
func plannedShard(id uint64) uint64 {
	if id == placement.MetaShard {
		return 0
	}
	return id
}
