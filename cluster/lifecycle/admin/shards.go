package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/internal/tasks"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Move changes a shard's desired placement. The command names the version it saw, so one of two rival moves fails.
func (c *Cluster) Move(ctx context.Context, shard uint64, from, to string) (out overview.Moved, err error) {
	view := c.net.PlannerInput()
	source, sourceErr := findNode(view.Table, from)
	target, targetErr := findNode(view.Table, to)
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		return out, err
	}
	if view.Reports[shard].At == 0 && view.Table.Shard(shard) != nil {
		return out, shardBusy(shard, fmt.Sprintf("no leader of shard %d has reported yet", shard))
	}
	decision, err := placement.Move(view, shard, source.ID, target.ID)
	if err != nil {
		return out, moveRefusal(shard, err)
	}
	cmd := decision.Command(nil)
	result, err := c.record(ctx, "move", cmd)
	if err != nil {
		return out, err
	}
	if err := placement.Refusal(cmd, result); result.GetOutcome() == metav1.Outcome_OUTCOME_OLD_VERSION {
		return out, shardBusy(shard, err.Error())
	} else if err != nil {
		return out, moveRefusal(shard, err)
	}
	c.engine.Logger.Info("replica move requested", "why", decision.Why)
	return overview.Moved{Shard: shard, From: source.ID, To: target.ID, Version: result.GetValue(),
		HeldUntil: c.net.Clock.Now().Add(placement.Hold)}, nil
}

func shardBusy(shard uint64, why string) *answer.Refusal {
	return retryable(refuse(codes.Aborted, answer.ShardMoves, "%s", why)).With("shard", fmt.Sprint(shard))
}

func moveRefusal(shard uint64, err error) *answer.Refusal {
	out := refuse(codes.FailedPrecondition, answer.CannotMove, "%v", err)
	var cause *placement.Unmovable
	if errors.As(err, &cause) {
		switch out.Message = cause.Why; cause.Reason {
		case placement.UnderWay, placement.NotReported:
			return shardBusy(shard, cause.Why)
		case placement.UnknownShard:
			out.Code, out.Reason = codes.NotFound, answer.UnknownShard
		case placement.UnknownNode:
			out.Code, out.Reason = codes.NotFound, answer.UnknownNode
		}
	}
	return out.With("shard", fmt.Sprint(shard))
}

// Split records a pending split and waits until the new shard has a leader.
func (c *Cluster) Split(ctx context.Context, shard uint64) (uint64, error) {
	if err := checkShard(c.engine.Table(), shard); err != nil {
		return 0, err
	}
	decision, err := placement.Split(c.net.PlannerInput(), shard)
	if err != nil {
		refusal := moveRefusal(shard, err)
		if refusal.Reason != answer.UnknownShard {
			refusal.Reason = answer.CannotSplit
		}
		return 0, refusal
	}
	cmd := decision.Command(nil)
	result, err := c.record(ctx, "split", cmd)
	if err != nil {
		return 0, err
	}
	if err := placement.Refusal(cmd, result); err != nil {
		return 0, retryable(refuse(codes.Aborted, answer.CannotSplit, "%v", err))
	}
	child := result.GetValue()
	c.engine.Logger.Info("split requested", "shard", shard, "new", child)
	led := func() bool {
		_, ok := c.dir.Leader(child)
		return ok && c.dir.Desired(child) != nil
	}
	return awaitSplit(ctx, c.engine.Tasks, child, led,
		"the nodes are still copying the shard and the split continues in the background")
}

func awaitSplit(ctx context.Context, g *tasks.Group, child uint64, led func() bool, timeout string) (uint64, error) {
	if !tasks.Poll(ctx, pollInterval, func() bool { return g.Stopped() || led() }) {
		return 0, refuse(codes.DeadlineExceeded, answer.CannotSplit, "%s: check granary shard ls", timeout)
	}
	if g.Stopped() {
		return 0, answer.Stopping()
	}
	return child, nil
}

// Plan returns what the planner would do with this node's knowledge, and what it did last.
func (c *Cluster) Plan() overview.Plan {
	view := c.net.PlannerInput()
	decisions, waits := placement.Explain(view, placement.Config{})
	p := overview.Plan{Waits: waits}
	for _, op := range placement.Pending(view, placement.Config{}) {
		p.Waits = append(p.Waits, op.String())
		p.Pending = append(p.Pending, overview.Operation{Node: op.Node, Shard: op.Shard, Why: op.Why})
	}
	for _, d := range decisions {
		p.Next = append(p.Next, plannedChange(max(d.Set.GetShard(), d.Split.GetShard()), d.Why, time.Time{}))
	}
	for _, made := range slices.Backward(view.Table.Changes()) {
		p.Recent = append(p.Recent, plannedChange(made.Shard, made.Why, time.UnixMicro(made.Time)))
	}
	return p
}

func plannedChange(shard uint64, why string, at time.Time) overview.PlannedChange {
	if shard == placement.MetaShard {
		shard = 0
	}
	return overview.PlannedChange{Shard: shard, Why: why, At: at}
}
