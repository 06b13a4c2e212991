package engine

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/replication/split"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/tasks"
)

// CatchUp advances the copy for a split until it no longer lags.
func (e *Engine) CatchUp(ctx context.Context, c *split.Copy) (state split.State, err error) {
	proceed := func() bool { // the copy keeps this function, so it must outlive ctx
		if !c.Urgent() {
			_ = e.Admission.Wait(context.WithoutCancel(ctx), admission.Rebalance, admission.Quantum)
		}
		return !e.Tasks.Stopped()
	}
	for state == split.Lagging && err == nil {
		state, err = e.Get(c.Parent).AdvanceCopy(c, proceed)
		err = cmp.Or(err, ctx.Err())
	}
	return state, err
}

// maintainCopy keeps a copy current until the split completes or discards it.
func (e *Engine) maintainCopy(ctx context.Context, c *split.Copy) {
	start, logged := time.Now(), false
	tasks.Poll(ctx, multiraft.TickInterval, func() bool {
		state, err := e.CatchUp(ctx, c)
		if err != nil && ctx.Err() == nil {
			e.Logger.Warn("cannot copy shard for a pending split yet", "shard", c.Parent, "error", err)
			retry.Sleep(ctx, time.Second)
		} else if state == split.Ready && !logged {
			logged = true
			e.Logger.Info("copied shard for a pending split", "shard", c.Parent, "new", c.Child, "took", time.Since(start))
		}
		return state == split.Closed
	})
}

// logSplit logs how long the new shard's grains were unavailable.
func (e *Engine) logSplit(ctx context.Context, parent uint64, s *replica.Split) {
	ctx, cancel := context.WithTimeout(ctx, SplitTimeout)
	defer cancel()
	led := func() bool { return e.Get(s.Shard).Status().Leading || e.Directory.Following(s.Shard) != 0 }
	if s.Leader && tasks.Poll(ctx, time.Millisecond, led) {
		e.Logger.Info("new shard has a leader after split", "shard", parent, "new", s.Shard,
			"first_hash", fmt.Sprintf("%016x", s.Middle), "took", time.Duration(e.Directory.Now()-s.Since)*time.Microsecond)
	}
}
