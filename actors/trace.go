package actors

import "github.com/granary-dev/granary/internal/entry"

// Tracer observes the turns of events that carry a trace context. Replayed turns and duplicates are not reported.
// Shards call it concurrently, and it must not block.
type Tracer interface {
	// StartTurn must not change or keep rec. The turn's sends will have the given position as their cause. The
	// returned function takes the type of the resulting record, and is not called if the turn is abandoned.
	StartTurn(shard uint64, at entry.Position, rec *entry.Record) (end func(entry.Type))
}

// traced reports whether the event in s.rec gets a span.
func (s *Shard) traced() bool { return s.cfg.Tracer != nil && len(s.rec.Trace) > 0 }

// startSpan requires that s.rec is the next record of the open entry.
func (s *Shard) startSpan() (end func(entry.Type)) {
	at := entry.Position{Lineage: s.index.Lineage(), Index: s.next, Ordinal: uint32(s.builder.Len())}
	return s.cfg.Tracer.StartTurn(s.cfg.Shard, at, &s.rec)
}
