package actors

import "github.com/granary-dev/granary/internal/entry"

// Tracer observes the turns of events that carry a trace context. Replayed turns and duplicates are not reported.
// Shards call it concurrently, and it must not block.
type Tracer interface {
	// StartTurn must not change or keep rec. The turn's sends will have the given position as their cause. The
	// returned function takes the type of the resulting record, and is not called if the turn is abandoned.
	StartTurn(shard uint64, at entry.Position, rec *entry.Record) (end func(entry.Type))
}

// traced reports whether the event in proposals.rec gets a span.
func (t *turns) traced() bool { return t.cfg.Tracer != nil && len(t.proposals.rec.Trace) > 0 }

// startSpan requires that proposals.rec is the next record of the open entry.
func (t *turns) startSpan() (end func(entry.Type)) {
	at := entry.Position{Lineage: t.index.Lineage(), Index: t.proposals.next, Ordinal: uint32(t.proposals.builder.Len())}
	return t.cfg.Tracer.StartTurn(t.cfg.Shard, at, &t.proposals.rec)
}
