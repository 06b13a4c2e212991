package replay

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// ownReply is the type under which a turn's reply is compared with its effects.
const ownReply entry.EffectType = 0

var effectTypes = [...]entry.EffectType{grains.Send: entry.Send, grains.Remind: entry.Remind,
	grains.Cancel: entry.Cancel, grains.Publish: entry.Publish, grains.Defer: entry.Defer}

// journaled returns effects as a record would have them, valid until the next call.
func (f *fold) journaled(effects []grains.Effect) []entry.Effect {
	f.effects, f.keys = f.effects[:0], f.keys[:0]
	for i := range effects {
		e, at := &effects[i], len(f.keys)
		f.keys = append(append(f.keys, e.To.Key...), e.Token...)
		key := at + len(e.To.Key)
		f.effects = append(f.effects, entry.Effect{Type: effectTypes[e.Kind], Kind: e.To.Kind, Key: f.keys[at:key],
			Event: e.Type, Payload: e.Payload, Due: e.Due, Timer: e.Timer, Every: e.Every, Stream: e.Stream,
			Token: f.keys[key:]})
	}
	return f.effects
}

// sameTurn reports whether a turn that was not rejected has the recorded effects and reply.
func (f *fold) sameTurn(r *entry.Record, out grains.Outcome) bool {
	again := entry.Record{Effects: f.journaled(out.Effects), Reply: out.Reply}
	if len(again.Effects) != len(r.Effects) {
		return false
	}
	same := bytes.Equal(r.Reply, out.Reply) || f.Catalog.RenamedReply(r.Reply, out.Reply)
	for i := 0; same && i < len(r.Effects); i++ {
		same = f.sameEffect(&r.Effects[i], &again.Effects[i])
	}
	return same || again.OutcomeDigest() == r.Digest // the digest still covers messages that have expired
}

// sameSubject reports whether two effects have the same destination and message type.
func (f *fold) sameSubject(recorded, replayed *entry.Effect) bool {
	a, b := recorded, replayed
	return a.Type == b.Type && a.Kind == b.Kind && a.Stream == b.Stream && bytes.Equal(a.Key, b.Key) &&
		bytes.Equal(a.Token, b.Token) && (a.Event == b.Event || f.Catalog.Renamed(a.Event, b.Event))
}

// sameEffect ignores the id of a new reminder, which only depends on its place among the turn's effects.
func (f *fold) sameEffect(recorded, replayed *entry.Effect) bool {
	a, b := recorded, replayed
	return f.sameSubject(a, b) && bytes.Equal(a.Payload, b.Payload) && a.Due == b.Due && a.Every == b.Every &&
		(a.Timer == b.Timer || a.Type == entry.Remind)
}

func (f *fold) compareTurn(g *grain, r *entry.Record, out grains.Outcome) {
	differs := false
	note := func(s Subject, was, is bool) *Example {
		d := Difference{Subject: s, Changed: 1}
		if !was {
			d.Added, d.Changed = 1, 0
		} else if !is {
			d.Removed, d.Changed = 1, 0
		}
		g.differences.add(d)
		differs = true
		e := f.example(g, s)
		if e != nil {
			e.Event = r.Event
		}
		return e
	}
	reason, rejected := grains.Rejection(out.Err)
	if void := r.Type == entry.Void; void != rejected || reason != string(r.Reason) {
		if e := note(Subject{Rejection, f.eventName(r)}, void, rejected); e != nil {
			e.Recorded, e.Replayed = renderOutcome(void, string(r.Reason)), renderOutcome(rejected, reason)
		}
	}
	if out.Deleted { // a recorded deletion withdraws this with the rest of the grain
		note(Subject{Deletion, f.eventName(r)}, false, true)
	}
	if !f.sameTurn(r, out) {
		f.pairEffects(g, withReply(r.Effects, r.Reply), withReply(f.effects, out.Reply), func(was, is *entry.Effect) {
			subject := cmp.Or(is, was)
			if e := note(subjectOf(subject), was != nil, is != nil); e != nil {
				e.Recorded, e.Replayed = renderEffect(was, subject.Event), renderEffect(is, subject.Event)
			}
		})
	}
	if differs {
		g.DifferingEvents++
	}
}

// eventName is the current name of a record's event.
func (f *fold) eventName(r *entry.Record) string {
	e, _ := f.Kind.Event(r.Event)
	return e.Name
}

func withReply(effects []entry.Effect, reply []byte) (all []*entry.Effect) {
	for i := range effects {
		all = append(all, &effects[i])
	}
	if a := new(anypb.Any); len(reply) > 0 && proto.Unmarshal(reply, a) == nil {
		all = append(all, &entry.Effect{Type: ownReply, Event: string(a.MessageName()), Payload: a.GetValue()})
	}
	return all
}

// pairEffects calls differ with each effect that changed, or that only one side has. Their order is not compared.
func (f *fold) pairEffects(g *grain, recorded, replayed []*entry.Effect, differ func(was, is *entry.Effect)) {
	pair := func(matches func(was, is *entry.Effect) bool, found func(was, is *entry.Effect)) {
		replayed = slices.DeleteFunc(replayed, func(is *entry.Effect) bool {
			i := slices.IndexFunc(recorded, func(was *entry.Effect) bool { return matches(was, is) })
			if i >= 0 {
				found(recorded[i], is)
				recorded = slices.Delete(recorded, i, i+1)
			}
			return i >= 0
		})
	}
	expired := func(was *entry.Effect) bool { return was.Type == entry.Publish && was.Stream == "" }
	pair(f.sameEffect, func(_, _ *entry.Effect) {})
	pair(f.sameSubject, differ)
	pair(func(was, is *entry.Effect) bool { return expired(was) && is.Type == entry.Publish },
		func(_, _ *entry.Effect) { g.ExpiredMessages++ })
	for _, was := range recorded {
		differ(was, nil)
	}
	for _, is := range replayed {
		differ(nil, is)
	}
}

func subjectOf(e *entry.Effect) Subject {
	switch {
	case e.Type == entry.Publish:
		return Subject{Message, cmp.Or(e.Stream, "(expired)")}
	case e.Type == entry.Remind || e.Type == entry.Cancel:
		return Subject{Reminder, cmp.Or(e.Event, "(cancel)")}
	case e.Type == entry.Send && len(e.Token) == 0:
		return Subject{Send, e.Event}
	}
	return Subject{Reply, cmp.Or(e.Event, "(deferred)")}
}
