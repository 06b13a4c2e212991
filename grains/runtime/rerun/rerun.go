// Package rerun runs journaled events through a handler again, with effects muted.
//
// Invariant: `granary replay` and `granary kind rebuild` both use [Apply], so a preview shows what a rebuild stores.
package rerun

import (
	"fmt"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/undo"
	"github.com/granary-dev/granary/internal/entry"
)

// Seed returns the seed of a grain's random numbers.
func Seed(lineage uint64, key []byte) uint64 { return xxhash.Sum64(key) ^ lineage*0x9e3779b97f4a7c15 }

// Input returns what the turn of a record was given. The lineage is that of the record's entry.
func Input(lineage uint64, r *entry.Record) grains.Input {
	in := grains.Input{
		Grain: grains.Ref{Kind: r.Kind, Key: string(r.Key)}, Seq: r.Seq, Now: r.Time, EventTime: r.EventTime,
		Sender: grains.Ref{Kind: r.Sender.Kind, Key: string(r.Sender.Key)},
		Seed:   Seed(lineage, r.Key), StampToken: TokenStamp(r) != 0,
	}
	if value := r.Value(); value != nil {
		in.Reads = &grains.TurnReads{Value: value}
	}
	return in
}

// TokenStamp returns the [grains.TokenStamp] of the reply that a record defers, or 0.
func TokenStamp(r *entry.Record) int64 {
	for i := range r.Effects {
		if r.Effects[i].Type == entry.Defer {
			return r.Effects[i].Due
		}
	}
	return 0
}

// IsEvent reports whether new logic gets the record's event. That includes rejected events. It excludes dead letters,
// whose retries are records of their own.
func IsEvent(r *entry.Record) bool {
	return r.Type == entry.Input || r.Type == entry.Timer || r.Type == entry.Void
}

// Run runs one turn, like [grains.Runner.Run].
type Run = undo.Run

// Apply runs the event of a record under any version of its kind. The outcome's Err is nil or a rejection. After an
// error the state is undefined. A turn that deletes its grain empties the state.
//
// log belongs to the grain, and restores the state after a rejection. It may be nil if the state is then not used.
func Apply(
	run Run, kind *grains.Definition, state proto.Message, log *undo.Log, lineage uint64, r *entry.Record,
) (grains.Outcome, error) {
	e, ok := kind.Event(r.Event)
	if !ok {
		return grains.Outcome{}, fmt.Errorf("seq %d: version %d has no handler for %s; add one, which may do nothing",
			r.Seq, kind.Version, r.Event)
	}
	event, err := e.Decode(r.Payload)
	if err != nil {
		return grains.Outcome{}, fmt.Errorf("seq %d: %w", r.Seq, err)
	}
	undoable := log != nil && undo.Needed(kind)
	if undoable {
		log.Begin(kind, state)
	}
	in := Input(lineage, r)
	out := run(e, in, state, event)
	_, rejected := grains.Rejection(out.Err)
	switch {
	case out.Err != nil && !rejected:
		return grains.Outcome{}, fmt.Errorf("seq %d: %s fails: %w", r.Seq, r.Event, out.Err)
	case !undoable:
	case rejected:
		_, err = log.Restore(run)
	case out.Deleted:
		*log = undo.Log{}
	default:
		log.Applied(e, in, r.Payload, out.Value)
	}
	if out.Deleted {
		proto.Reset(state)
	}
	return out, err
}

// ActorKind runs the scripted actors of apps.
const ActorKind = "granary.actor"

// Hops returns the hops of a send to a kind. Scripts limit their chains of calls themselves, so theirs start at 0.
func Hops(kind string, senderHops uint64) uint64 {
	if kind == ActorKind {
		return 0
	}
	return senderHops + 1
}
