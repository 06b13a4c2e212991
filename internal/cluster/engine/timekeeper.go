package engine

import (
	"context"
	"time"

	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/cluster/tasks"
	"github.com/granary-dev/granary/internal/storage/retention"
)

// newTimekeeper must be called before the shards start, because new records would hide a gap.
func (e *Engine) newTimekeeper(b *broker.Broker) *broker.Timekeeper {
	k := &broker.Timekeeper{Broker: b}
	for _, r := range e.All() {
		if m := r.Machine(); m != nil {
			k.Seen = max(k.Seen, m.LastTime())
		}
	}
	return k
}

func (e *Engine) keepTime(ctx context.Context) {
	for failing := false; tasks.Sleep(ctx, time.Second); {
		r := e.Get(e.Table().Shard("", retention.Kind.Name, retention.RegistryKey))
		err := e.timekeeper.Step(ctx, r != nil && r.Status().Leading)
		if err != nil && !failing && ctx.Err() == nil {
			e.Logger.Warn("cannot confirm the retention time; retention pauses if this lasts for an hour", "error", err)
		}
		failing = err != nil
	}
}
