package broker

import (
	"cmp"
	"context"
	"time"

	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/persistence/retention"
)

const (
	pausedCondition = "retention_paused"
	// checkInterval is how often a [Timekeeper] reads the limits while it has nothing to do.
	checkInterval = 10 * time.Second
)

// Timekeeper confirms the time while the cluster runs, and reports a pause. It is not safe for concurrent use.
type Timekeeper struct {
	Broker *Broker
	// Seen starts as the node's last journal time, or 0, and follows the clock up to the first gap. It stands in for the
	// confirmed time in data of an earlier release.
	Seen int64

	checked int64 // when there was last nothing to do
}

// Step must be called about every second. Only the node that leads the policies' shard needs to act.
func (k *Timekeeper) Step(ctx context.Context, leading bool) error {
	b := k.Broker
	now := b.Now().UnixMicro()
	k.Seen = retention.Clock{Confirmed: k.Seen, Now: now}.Time()
	if !leading || !b.hasClock() {
		b.Problems.Clear(pausedCondition, "")
		return nil
	}
	if max(now-k.checked, k.checked-now) < checkInterval.Microseconds() {
		return nil
	}
	l, err := b.Limits(ctx)
	if clock := b.lastClock(); err != nil && clock.Confirmed != 0 {
		// Otherwise an outage of the topics or apps would pause all retention.
		if !clock.Due() {
			return nil
		}
		return b.confirm(ctx, &Limits{clock: clock}, clock.Now)
	}
	if err != nil {
		return err
	}
	if pause := l.Pause(); pause != nil {
		b.Problems.Set(problem.Problem{Condition: pausedCondition, Message: retention.PauseText(pause),
			Remedy: "Correct the clock if it is wrong. Otherwise check the limits and run granary retention resume."})
		k.checked = 0
		return nil
	}
	switch b.Problems.Clear(pausedCondition, ""); {
	case len(l.aging) > 0 && l.clock.Confirmed == 0:
		return b.confirm(ctx, l, cmp.Or(k.Seen, l.changed))
	case len(l.aging) > 0 && l.clock.Due():
		return b.confirm(ctx, l, l.clock.Now)
	}
	k.checked = now
	return nil
}
