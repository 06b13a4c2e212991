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

// run sends one turn through the activation's mailbox; it runs inline.
func (s *Shard) run(a *activation, e *grains.EventType, in grains.Input, msg proto.Message) grains.Outcome {
	actor := a.actor // Strand may clear it once the turn has begun
	s.message = turnMessage{activation: a, event: e, in: in, message: msg, runner: &s.runner, watch: s.cfg.Watch}
	if err := s.beginTurn(a, e); err != nil { // last: whoever watches may look at the message from here on
		return grains.Outcome{Err: err}
	}
	if actor != nil {
		actor.mailbox.PostUserMessage(&s.message)
	} else { // an index entry
		s.message.run()
	}
	if !s.message.handled {
		return grains.Outcome{Err: fmt.Errorf("the activation of %v did not run its turn", a.name)}
	}
	return s.message.outcome
}

// turn runs the event in s.rec on an activation and appends the record. s.rec holds everything about the event and its
// origin; the turn adds the grain and the outcome. It fails, without a record, only when storage cannot be read
// or the event is postponed.
func (s *Shard) turn(a *activation, e *grains.EventType, msg proto.Message, sender grains.Ref, fx *Effects) (ordinal uint32, err error) {
	if a.state == nil {
		return s.appendDeadLetter(a, a.fault.Error(), fx), nil
	}
	rec := &s.rec
	s.residents.noteTurn(a)
	s.Stats.Turns++
	s.Stats.EventBytes += uint64(len(rec.Payload))
	s.Heat.Count(rec.Time, a.kind.Name, a.keyBytes)
	s.roomFor(a, fx)
	if len(s.cuts) > 0 {
		if err := s.cutGrain(a); err != nil {
			return s.appendDeadLetter(a, err.Error(), fx), nil
		}
	}
	a.logic = s.running(a.kind).Version
	rec.Kind, rec.Key, rec.Seq, rec.Logic = a.kind.Name, a.keyBytes, a.seq+1, a.logic
	var endSpan func(entry.Type)
	if s.traced() {
		endSpan = s.startSpan()
	}
	in := grains.Input{Grain: a.name, Seq: rec.Seq, Now: rec.Time, EventTime: rec.EventTime, Sender: sender,
		Seed: rerun.Seed(s.index.Lineage(), a.keyBytes), StampToken: s.hasDeleted, Reads: s.copies,
		Memory: s.memories.get(a), Retry: s.retrying}
	before := s.beginUndo(a)
	out := s.run(a, e, in, msg)
	if s.postponed.allowed && errors.Is(out.Err, postpone.Err) {
		s.postponed.add(a.name)
		if endSpan != nil {
			endSpan(entry.Void)
		}
		return 0, errPostponed
	}
	if out.Err == nil && !out.Deleted && !a.kind.Stateless() {
		out.Err = s.checkState(a, e, fx)
	}
	if reason, ok := grains.Rejection(out.Err); ok {
		rec.Type, rec.Reason = entry.Void, []byte(reason)
		s.Stats.Rejected++
		err := s.undo(a, before, fx)
		if err != nil {
			return 0, err
		}
	} else if out.Err != nil {
		rec.Type, rec.Reason = entry.DeadLetter, []byte(out.Err.Error())
		s.Stats.DeadLetters++
		s.reportPanic(a, e.Name, out.Err, fx)
		if !unrun(out.Err) && !a.kind.Stateless() {
			if err := s.rebuild(a, fx); err != nil {
				return 0, err
			}
		}
	} else {
		if rec.Type = entry.Input; rec.Timer != 0 {
			rec.Type = entry.Timer
		}
		rec.Effects, rec.Reply = s.journaled(out.Effects), out.Reply
		rec.Digest = rec.OutcomeDigest()
		if out.Value != nil {
			s.extend(entry.ExtensionValue, out.Value)
		}
		if out.Forgotten != nil {
			s.forgetIDs(a.name, out.Forgotten)
		}
		if a.undo != nil {
			a.undo.Applied(e, in, rec.Payload, out.Value)
		}
	}
	if endSpan != nil {
		endSpan(rec.Type)
	}
	ordinal = s.number(a)
	s.claimCanceled(rec)
	if a.ring == nil {
		s.keepEntry(a, out.Deleted)
	}
	if out.Deleted {
		s.tombstone(a, deletedByTurn)
	}
	return ordinal, nil
}

// extend adds an extension to s.rec.
func (s *Shard) extend(id uint64, data []byte) {
	if s.rec.Extensions == nil {
		s.rec.Extensions = s.extensions[:0]
	}
	s.rec.Extensions = append(s.rec.Extensions, entry.Extension{ID: id, Data: data})
}

// effectTypes are the types of effects in the journal.
var effectTypes = [...]entry.EffectType{grains.Send: entry.Send, grains.Remind: entry.Remind, grains.Cancel: entry.Cancel,
	grains.Publish: entry.Publish, grains.Defer: entry.Defer}

// journaled is the form that the effects of a turn have in its record. Valid until the next call.
func (s *Shard) journaled(effects []grains.Effect) []entry.Effect {
	s.effects, s.arena = s.effects[:0], s.arena[:0]
	for i := range effects {
		f := &effects[i]
		at := len(s.arena)
		s.arena = append(append(s.arena, f.To.Key...), f.Token...)
		key := at + len(f.To.Key)
		e := entry.Effect{Type: effectTypes[f.Kind], Kind: f.To.Kind, Key: s.arena[at:key:key], Event: f.Type, Payload: f.Payload}
		if f.Kind != grains.Send || f.Token != "" {
			e.Due, e.Timer, e.Every, e.Stream, e.Token = f.Due, f.Timer, f.Every, f.Stream, s.arena[key:]
		}
		s.effects = append(s.effects, e)
	}
	return s.effects
}

// number appends s.rec as the next record of a grain.
func (s *Shard) number(a *activation) (ordinal uint32) {
	rec := &s.rec
	rec.Back = 0
	switch a.last {
	case 0:
	case s.next:
		rec.Back = a.back
	default:
		rec.Back = s.next - a.last
	}
	if a.kind != nil && a.kind.Stateless() { // a dead letter may be for an unknown kind
		s.extend(entry.ExtensionStateless, nil)
		a.since = 0
	} else {
		a.since++
	}
	exclusive := a.inHead || a.seq == 0
	state, covered := s.markHead(a)
	before := s.pending
	ordinal = s.append(rec)
	a.seq, a.last, a.back, a.ordinal, a.placed, a.time = rec.Seq, s.next, rec.Back, ordinal, true, rec.Time
	s.residents.touch(a)
	if covered {
		s.appendChunks(a, state, s.headExtension(a, exclusive))
	} else {
		s.snapshotIfDue(a, int64(s.pending-before))
	}
	return ordinal
}

// inbound takes the sends of another shard in.
func (s *Shard) inbound(now int64, in *Inbound, fx *Effects) error {
	ack := &Ack{From: s.cfg.Shard, To: in.From, Lineage: in.Lineage, Gave: s.index.Gave()}
	if !s.leading {
		ack.Refused, ack.Mark = true, s.index.Inbox(in.Lineage)
		fx.Acks = append(fx.Acks, ack)
		return nil
	}
	mark, ok := s.inbox[in.Lineage]
	if !ok {
		mark = s.index.Inbox(in.Lineage)
	}
	if mark.Less(in.Previous) || s.gaveSome(in, mark) || s.awaitsVersion(in, mark) {
		ack.Refused, ack.Mark = true, s.index.Inbox(in.Lineage) // what is not committed yet may still be lost
		fx.Acks = append(fx.Acks, ack)
		return nil
	}
	for i := range in.Sends {
		if m := &in.Sends[i]; mark.Less(m.Mark) {
			if err := s.sent(now, in, i, fx); err != nil {
				return err
			}
			mark = m.Mark
		}
	}
	s.inbox[in.Lineage] = mark
	ack.Mark = mark
	// what was there before may still be on its way to the disk, so even then the newest entry is waited for
	if f := s.flightAt(s.last()); f != nil {
		f.acks = append(f.acks, ack)
	} else {
		fx.Acks = append(fx.Acks, ack)
	}
	return nil
}

// sent takes one send in. It is never refused: what cannot be handled is journaled as a dead letter. It fails, and the
// shard with it, only when storage cannot be read.
func (s *Shard) sent(now int64, in *Inbound, i int, fx *Effects) error {
	rec, m := &s.rec, &in.Sends[i]
	*rec = entry.Record{} // cleared in place, as in event
	rec.Event, rec.EventTime, rec.Payload, rec.Trace = m.Event, m.EventTime, m.Payload, m.Trace
	rec.Hops = rerun.Hops(m.Kind, m.Hops)
	rec.Time = s.advance(now, m.Time)
	rec.Cause = entry.Position{Lineage: in.Lineage, Index: m.Index, Ordinal: m.Ordinal}
	rec.Sender = entry.Sender{Shard: in.From, Effect: m.Effect, Kind: m.SenderKind, Key: m.SenderKey}
	if len(m.Token) > 0 {
		return s.answerTo(m, fx)
	}
	kind, ok := s.cfg.Catalog.Kind(m.Kind)
	if !ok {
		return s.deadLetter(m, nil, fmt.Sprintf("unknown kind %q", m.Kind), fx)
	}
	e, ok := s.running(kind).Event(m.Event)
	if !ok {
		return s.deadLetter(m, kind, fmt.Sprintf("kind %q has no handler for event %q", m.Kind, m.Event), fx)
	}
	if s.rec.Hops > maxHops {
		return s.deadLetter(m, kind, fmt.Sprintf("the chain of sends from one event exceeds %d hops", maxHops), fx)
	}
	msg, err := s.decodeSend(e, i, m.Payload)
	if err != nil {
		return s.deadLetter(m, kind, err.Error(), fx)
	}
	a, err := s.target(kind, m.Key)
	if kindFault(err) {
		return s.deadLetter(m, kind, err.Error(), fx)
	}
	if err != nil {
		// a replica with intact storage can still apply the send
		return fmt.Errorf("cannot deliver a send to %s/%s: %w", m.Kind, m.Key, err)
	}
	if _, err = s.turn(a, e, msg, grains.Ref{Kind: m.SenderKind, Key: string(m.SenderKey)}, fx); err != nil {
		return fmt.Errorf("shard %d: %s/%s: %w", s.cfg.Shard, m.Kind, m.Key, err)
	}
	return nil
}

// deadLetter journals the event in s.rec as one that nobody could handle.
func (s *Shard) deadLetter(m *Sent, kind *grains.Definition, why string, fx *Effects) error {
	a, err := s.bare(kind, m.Kind, string(m.Key))
	if err != nil {
		return err
	}
	s.appendDeadLetter(a, why, fx)
	return nil
}

// appendDeadLetter journals the event in s.rec without running it. The record of a grain without a state names no
// version.
func (s *Shard) appendDeadLetter(a *activation, why string, fx *Effects) (ordinal uint32) {
	s.roomFor(a, fx)
	if a.state != nil && s.cutGrain(a) == nil {
		a.logic = s.running(a.kind).Version
		s.rec.Logic = a.logic // the one that does not take it
	}
	s.rec.Type, s.rec.Reason = entry.DeadLetter, []byte(why)
	s.rec.Kind, s.rec.Key, s.rec.Seq = a.name.Kind, a.keyBytes, a.seq+1
	s.Stats.DeadLetters++
	if s.traced() {
		s.startSpan()(entry.DeadLetter)
	}
	return s.number(a)
}
