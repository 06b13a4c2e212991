package actors

import (
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/internal/entry"
)

// replayer computes states from the journal by running recorded turns again, through a [folder]. It compares their
// effects and digests with the records, and never emits an effect.
type replayer struct {
	*core
	codec    *codec
	versions *versions
	audit    *audit

	runner    grains.Runner
	replaying Stuck // the replayed turn that is running
}

// folded reports whether a record is a turn that may have changed the state.
func folded(r *entry.Record) bool {
	return (r.Type == entry.Input || r.Type == entry.Timer) && !r.Stateless()
}

func missingEvent(kind *grains.Definition, event string) error {
	return failf(LogicMissing, "the journal has events of type %s, but version %d of kind %q has no handler for it: "+
		"restore the handler or, if the message was renamed, add the old name to the kind's Aliases",
		event, kind.Version, kind.Name)
}

// replay applies the records of a grain to a state, and compares what they produce with the journal.
func (f *folder) replay(state proto.Message, records ...HistoryRecord) error {
	for i := range records { // first, because the turns before a repair may hang
		if records[i].Type == entry.Replacement {
			return failf(LogicMissing, "the state was replaced, so replay must start at the snapshot that follows")
		}
	}
	confirmed := 0                // records up to the last matching digest
	var unverified *HistoryRecord // a turn of a changed handler that no digest has confirmed since
	for i := range records {
		r := &records[i]
		err := f.replayTurn(state, r)
		if _, digested := r.StateDigest(); digested && err == nil {
			err = f.compareState(state, records[confirmed:i+1])
			unverified, confirmed = nil, i+1
		} else if folded(&r.Record) && f.replayer.audit.changed(&r.Record) {
			unverified = r
		}
		if err != nil {
			return failf(LogicMissing, "replay of seq %d: %w", r.Seq, err)
		}
	}
	if unverified != nil {
		return failf(LogicMissing, "replay of seq %d: in other grains the state after %s differs from the journal: %s",
			unverified.Seq, unverified.Event, versionAdvice)
	}
	if f.live {
		return f.replayer.audit.checkPinned(f.kind, records[confirmed:])
	}
	return nil
}

// replayTurn applies one record, with its effects muted but compared.
func (f *folder) replayTurn(state proto.Message, r *HistoryRecord) error {
	if !folded(&r.Record) {
		return nil
	}
	kind, ok := f.kind.At(r.Logic)
	if !ok {
		return f.lacks("the record needs", r.Logic)
	}
	out, err := f.rerun(kind, state, r)
	if r.Has(entry.ExtensionRedacted) { // the erased data may have decided what it did
		return nil
	}
	if err == nil && !f.replayer.sameOutcome(out, &r.Record) {
		err = failf(LogicMissing, "%s: the digest of its effects differs from the journal: %s", r.Event, versionAdvice)
	}
	return err
}

// rerun runs the turn of a record with one version of the kind.
func (f *folder) rerun(kind *grains.Definition, state proto.Message, r *HistoryRecord) (out grains.Outcome, err error) {
	e, ok := kind.Event(r.Event)
	if !ok {
		return out, missingEvent(kind, r.Event)
	}
	msg, err := e.Decode(r.Payload)
	if err != nil { // the checksum of the entry matched, so the message definition changed
		return out, failf(LogicMissing, "the event can no longer be decoded: %w", err)
	}
	out = f.replayer.runWatched(e, rerun.Input(f.replayer.index.Splits.LineageOf(r.Index), &r.Record), state, msg)
	if out.Err != nil {
		return out, failf(LogicMissing, "%s now fails (%.400s): %s", r.Event, out.Err.Error(), versionAdvice)
	}
	return out, nil
}

// runWatched replays a turn under the same watch as a live one. A replay that hung or ended the process is not run
// again by this executable, so its grain is suspended.
func (rp *replayer) runWatched(e *grains.EventType, in grains.Input, state, msg proto.Message) grains.Outcome {
	watch := rp.cfg.Watch
	if watch == nil {
		return rp.runner.Run(e, in, state, msg)
	}
	id := Identity(in.Seed ^ rp.cfg.Condemned.Build ^ xxhash.Sum64String(in.Grain.Kind) + in.Seq)
	if sentence := rp.cfg.Condemned.of[id]; sentence != nil {
		return grains.Outcome{Err: &unrunError{sentence.reason}}
	}
	rp.replaying = Stuck{Identity: id, Grain: in.Grain, Event: e.Name}
	watch.Begin(id, in.Grain.Kind, in.Grain.Key, e.Name)
	out := rp.runner.Run(e, in, state, msg)
	watch.End() // does not return if the shard was given up meanwhile
	rp.replaying = Stuck{}
	return out
}

// sameOutcome reports whether a replayed turn has the journaled effects and reply, apart from renamed messages.
func (rp *replayer) sameOutcome(out grains.Outcome, r *entry.Record) bool {
	again := entry.Record{Effects: rp.codec.journaled(out.Effects), Reply: out.Reply}
	if again.OutcomeDigest() == r.Digest {
		return true
	}
	for i := range min(len(again.Effects), len(r.Effects)) {
		if former := r.Effects[i].Event; rp.cfg.Catalog.Renamed(former, again.Effects[i].Event) {
			again.Effects[i].Event = former
		}
	}
	if rp.cfg.Catalog.RenamedReply(r.Reply, again.Reply) {
		again.Reply = r.Reply
	}
	return again.OutcomeDigest() == r.Digest
}

// compareState checks the digest of the last of the records since the state was last known to be right.
func (f *folder) compareState(state proto.Message, since []HistoryRecord) error {
	r := &since[len(since)-1].Record
	data, err := f.replayer.codec.encode(f.kind, state)
	if want, _ := r.StateDigest(); err != nil || xxhash.Sum64(data) == want {
		return err
	}
	_, changed := r.Extension(entry.ExtensionChangedHandler)
	mixed := slices.ContainsFunc(since, func(o HistoryRecord) bool { return folded(&o.Record) && o.Event != r.Event })
	return &digestError{handler: handlerOf(r), seq: r.Seq, evidence: !changed && !mixed}
}
