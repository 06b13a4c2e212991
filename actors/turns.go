package actors

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/postpone"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/internal/entry"
)

// turns runs events on grains and journals their outcomes.
//
// The caller puts the event into proposals.rec, and calls run, or deadLetter if no handler can take it. Either appends
// the event's record unless it returns an error. A rejected or failed turn leaves the state as it was.
type turns struct {
	*core
	codec      *codec
	versions   *versions
	proposals  *proposals
	replayer   *replayer
	audit      *audit
	cache      *grainCache
	snapshots  *snapshots
	migrations *migrations
	dedup      *dedup
	deletions  *deletions
	reminders  *reminders
	letters    *letters

	runner  grains.Runner
	message turnMessage

	// These describe the running input.
	copies    *grains.TurnReads // if it is a [Prepared]
	postponed postponement
	retrying  bool // it retries a dead letter

	// covered is set from checkState until markHead, if the turn gets a snapshot of the state covering.
	covered  bool
	covering []byte

	sampler    sampler
	tinyCopies map[*grains.Definition]proto.Message // see beginUndo
	reported   map[uint64]int64                     // sizes of large states, by name hash
	panics     map[panicSite]bool                   // that were reported
}

// turnMessage is what an activation receives: one turn to run, and what came of it.
type turnMessage struct {
	activation *activation
	event      *grains.EventType
	in         grains.Input
	message    proto.Message
	runner     *grains.Runner
	watch      Watch

	outcome grains.Outcome
	handled bool
}

// run recovers whatever the handler throws and returns it in the message. Supervision would drop the message, and its
// callers would hang.
func (m *turnMessage) run() {
	out := m.runner.Run(m.event, m.in, m.activation.state, m.message)
	if m.watch != nil {
		m.watch.End() // it may not return; nothing of the shard is touched before it does
	}
	m.outcome = out
	m.handled = true
}

// invoke sends one turn through the activation's mailbox; it runs inline.
func (t *turns) invoke(a *activation, e *grains.EventType, in grains.Input, msg proto.Message) grains.Outcome {
	actor := a.actor // Strand may clear it once the turn has begun
	t.message = turnMessage{activation: a, event: e, in: in, message: msg, runner: &t.runner, watch: t.cfg.Watch}
	if err := t.begin(a, e); err != nil { // last: whoever watches may look at the message from here on
		return grains.Outcome{Err: err}
	}
	if actor != nil {
		actor.mailbox.PostUserMessage(&t.message)
	} else { // an index entry
		t.message.run()
	}
	if !t.message.handled {
		return grains.Outcome{Err: fmt.Errorf("the activation of %v did not run its turn", a.name)}
	}
	return t.message.outcome
}

// run runs the event in proposals.rec on an activation and appends the record. That holds everything about the event
// and its origin; the turn adds the grain and the outcome. It fails, without a record, only when storage cannot be read
// or the event is postponed.
func (t *turns) run(a *activation, e *grains.EventType, msg proto.Message, sender grains.Ref, fx *Effects,
) (ordinal uint32, err error) {
	if a.state == nil {
		return t.appendDeadLetter(a, a.fault.Error(), fx), nil
	}
	rec := &t.proposals.rec
	t.cache.residents.noteTurn(a)
	t.Stats.Turns++
	t.Stats.EventBytes += uint64(len(rec.Payload))
	t.Heat.Count(rec.Time, a.kind.Name, a.keyBytes)
	t.proposals.roomFor(a, fx)
	if len(t.versions.cuts) > 0 {
		if err := t.migrations.cutGrain(a); err != nil {
			return t.appendDeadLetter(a, err.Error(), fx), nil
		}
	}
	a.logic = t.versions.running(a.kind).Version
	rec.Kind, rec.Key, rec.Seq, rec.Logic = a.kind.Name, a.keyBytes, a.seq+1, a.logic
	var endSpan func(entry.Type)
	if t.traced() {
		endSpan = t.startSpan()
	}
	in := grains.Input{Grain: a.name, Seq: rec.Seq, Now: rec.Time, EventTime: rec.EventTime, Sender: sender,
		Seed: rerun.Seed(t.index.Lineage(), a.keyBytes), StampToken: t.hasDeleted, Reads: t.copies,
		Memory: t.cache.memoryOf(a), Retry: t.retrying}
	before := t.beginUndo(a)
	out := t.invoke(a, e, in, msg)
	if t.postponed.allowed && errors.Is(out.Err, postpone.Err) {
		t.postponed.add(a.name)
		if endSpan != nil {
			endSpan(entry.Void)
		}
		return 0, errPostponed
	}
	if out.Err == nil && !out.Deleted && !a.kind.Stateless() {
		out.Err = t.checkState(a, e, out.Value, fx)
	}
	if reason, ok := grains.Rejection(out.Err); ok {
		rec.Type, rec.Reason = entry.Void, []byte(reason)
		t.Stats.Rejected++
		err := t.undo(a, before, fx)
		if err != nil {
			return 0, err
		}
	} else if out.Err != nil {
		rec.Type, rec.Reason = entry.DeadLetter, []byte(out.Err.Error())
		t.Stats.DeadLetters++
		t.reportPanic(a, e.Name, out.Err, fx)
		if !unrun(out.Err) && !out.Unchanged && !a.kind.Stateless() {
			if err := t.cache.rebuild(a, fx); err != nil {
				return 0, err
			}
		}
	} else {
		if rec.Type = entry.Input; rec.Timer != 0 {
			rec.Type = entry.Timer
		}
		rec.Effects, rec.Reply = t.codec.journaled(out.Effects), out.Reply
		rec.Digest = rec.OutcomeDigest()
		if out.Value != nil {
			t.proposals.extend(entry.ExtensionValue, out.Value)
		}
		if out.Forgotten != nil {
			t.dedup.forgetIDs(a.name, out.Forgotten)
		}
		if a.undo != nil {
			a.undo.Applied(e, in, rec.Payload, out.Value)
		}
	}
	if endSpan != nil {
		endSpan(rec.Type)
	}
	ordinal = t.number(a)
	t.reminders.claimCanceled(rec)
	if a.ring == nil {
		t.cache.keepEntry(a, out.Deleted, t.snapshots.rec.Payload)
	}
	if out.Deleted {
		t.deletions.tombstone(a, deletedByTurn)
	} else if out.Obsolete != nil && out.Err == nil {
		t.letters.dropObsolete(a, out.Obsolete)
	}
	return ordinal, nil
}

// number appends proposals.rec as the next record of a grain.
func (t *turns) number(a *activation) (ordinal uint32) {
	rec := &t.proposals.rec
	rec.Back = 0
	switch a.last {
	case 0:
	case t.proposals.next:
		rec.Back = a.back
	default:
		rec.Back = t.proposals.next - a.last
	}
	if a.kind != nil && a.kind.Stateless() { // a dead letter may be for an unknown kind
		t.proposals.extend(entry.ExtensionStateless, nil)
		a.since = 0
	} else {
		a.since++
	}
	exclusive := a.inHead || a.seq == 0
	state, covered := t.markHead(a)
	before := t.proposals.pending
	ordinal = t.proposals.append(rec)
	a.seq, a.last, a.back, a.ordinal, a.placed, a.time = rec.Seq, t.proposals.next, rec.Back, ordinal, true, rec.Time
	t.cache.residents.touch(a)
	if covered {
		t.snapshots.appendChunks(a, state, t.snapshots.headExtension(a, exclusive))
	} else {
		t.snapshots.takeIfDue(a, int64(t.proposals.pending-before))
	}
	return ordinal
}

// deadLetter journals the event in proposals.rec as one that nobody could handle.
func (t *turns) deadLetter(m *Sent, kind *grains.Definition, why string, fx *Effects) error {
	a, err := t.cache.bare(kind, m.Kind, string(m.Key))
	if err != nil {
		return err
	}
	t.appendDeadLetter(a, why, fx)
	return nil
}

// appendDeadLetter journals the event in proposals.rec without running it. The record of a grain without a state
// names no version.
func (t *turns) appendDeadLetter(a *activation, why string, fx *Effects) (ordinal uint32) {
	t.proposals.roomFor(a, fx)
	if a.state != nil && t.migrations.cutGrain(a) == nil {
		a.logic = t.versions.running(a.kind).Version
		t.proposals.rec.Logic = a.logic // the one that does not take it
	}
	t.proposals.rec.Type, t.proposals.rec.Reason = entry.DeadLetter, []byte(why)
	t.proposals.rec.Kind, t.proposals.rec.Key, t.proposals.rec.Seq = a.name.Kind, a.keyBytes, a.seq+1
	t.Stats.DeadLetters++
	if t.traced() {
		t.startSpan()(entry.DeadLetter)
	}
	return t.number(a)
}
