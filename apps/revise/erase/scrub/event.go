package scrub

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// AnyIndex in the path of a [pb.KeyMember] stands for each element of an array.
const AnyIndex = "\x00"

// EventKey returns an element of [pb.Scope.Events].
func EventKey(owner, json string) string { return owner + "\x00" + json }

// Match returns the rules that match an event.
func (s *Scrubber) Match(event, json string) (matching []*pb.KeyRule) {
	if len(s.rules[event]) == 0 {
		return nil
	}
	found := map[*pb.KeyMember]bool{}
	EachValue(json, func(path []string, value gjson.Result) {
		for _, r := range s.rules[event] {
			for _, m := range r.Members {
				found[m] = found[m] || isMember(m, path, value)
			}
		}
	})
	for _, r := range s.rules[event] {
		if !slices.ContainsFunc(r.Members, func(m *pb.KeyMember) bool { return !found[m] }) {
			matching = append(matching, r)
		}
	}
	return matching
}

// NewMember returns the member of a rule for a value of an event.
func NewMember(path []string, value gjson.Result) *pb.KeyMember {
	m := &pb.KeyMember{Path: slices.Clone(path), Value: Spelling(value)}
	if strings.Contains(value.Raw, `\`) {
		m.Escaped = value.Raw
	}
	return m
}

func isMember(m *pb.KeyMember, path []string, value gjson.Result) bool {
	isStep := func(want, got string) bool { return want == got || want == AnyIndex }
	return slices.EqualFunc(m.Path, path, isStep) && m.Value == Spelling(value)
}

// HasLost reports whether an earlier erasure has removed the scope's key from an event.
func (s *Scrubber) HasLost(event *pb.Event) bool {
	isErased := func(k *pb.ErasedKey) bool { return k.Hash == s.scope.Erased.GetHash() }
	return slices.ContainsFunc(event.Redacted.GetKeys(), isErased)
}

// eventJSON removes the members that have the key or an erased text, and reports whether there were any of the former.
func (e *edit) eventJSON(event, json string) (_ string, lostKey bool) {
	if e.late {
		return json, false
	}
	rules := e.Match(event, json)
	e.Matched = e.Matched || len(rules) > 0
	edited := jsonEditor{removes: func(path []string, value gjson.Result) bool {
		removed, kept := false, false
		for _, r := range rules {
			for _, m := range r.Members {
				is := isMember(m, path, value)
				removed, kept = removed || is && !m.Kept, kept || is && m.Kept
			}
		}
		text := Spelling(value)
		switch lostKey = lostKey || removed; {
		case removed || kept:
			return removed
		case !e.texts[text]:
			e.Mentioned = e.Mentioned || e.isKey(text) && value.Type == gjson.String
			return false
		case text != e.scope.Key || len(rules) == 0:
			e.InEvents = append(e.InEvents, text)
		}
		return value.Type == gjson.String
	}}.edit(json)
	e.Changed = e.Changed || edited != json
	return edited, lostKey
}

// lines edits the members that each line adds to the shared ones.
func (e *edit) lines(l *pb.Lines) {
	for i, members := range l.Elements {
		json, _ := e.eventJSON(l.Shared.GetType(), "{"+members+"}")
		l.Elements[i] = json[1 : len(json)-1]
	}
}

func (e *edit) event(event *pb.Event) {
	if arrived := earlierArrival(event); arrived != 0 {
		e.late = arrived > e.scope.Through
	}
	e.Matched = e.Matched || e.HasLost(event)
	var lostKey bool
	event.Json, lostKey = e.eventJSON(event.Type, event.Json)
	e.Stripped = e.Stripped || lostKey
	if !lostKey || e.HasLost(event) {
		return
	}
	if event.Redacted == nil {
		event.Redacted = &pb.Redacted{}
	}
	event.Redacted.Keys = append(event.Redacted.Keys, e.scope.Erased)
}

// earlierArrival returns the journal time of the event that a mark, a line or a timer's event stems from, or 0.
func earlierArrival(event *pb.Event) int64 {
	return max(event.Mark.GetArrived(), event.Line.GetArrived(), event.Cause.GetParent().GetArrived())
}

// ownersTurn prepares a record of an entity, if it has an event.
func (e *edit) ownersTurn(r *entry.Record) {
	if !wire.HoldsEvent(r.Event) {
		return
	}
	event, arrived := &pb.Event{}, r.Time
	if r.Event == app.EventType {
		e.fail(event.UnmarshalVT(r.Payload))
	} else {
		recheck := &pb.Recheck{Event: event}
		e.fail(recheck.UnmarshalVT(r.Payload))
		arrived = recheck.Arrived
	}
	if earlier := earlierArrival(event); earlier != 0 {
		arrived = earlier
	}
	e.late = arrived > e.scope.Through
	switch {
	case e.late || e.err != nil:
	case e.events[EventKey(string(r.Key), event.Json)]:
		e.eraseWhole(r)
	case e.Count == nil || r.Event != app.EventType || r.Type != entry.Input || event.Mark != nil:
	case event.Redacted == nil && slices.ContainsFunc(e.Match(event.Type, event.Json), removesMember):
		var err error
		event.Redacted, err = e.Count(r)
		e.fail(err)
		r.Payload = e.encode(event)
	}
}

func removesMember(r *pb.KeyRule) bool {
	return slices.ContainsFunc(r.Members, func(m *pb.KeyMember) bool { return !m.Kept })
}

// eraseWhole turns an event into an update with its owner's samples, as if another entity had owned it. Reminders stay,
// because a pending one is read from its record.
func (e *edit) eraseWhole(r *entry.Record) {
	routing := &pb.Routing{}
	e.fail(routing.UnmarshalVT(r.Value()))
	r.Event, r.Payload = app.UpdateType, e.encode(&pb.Update{Samples: routing.Own, Backfill: true})
	r.Reply, r.Headers = nil, nil
	if len(r.ID) > 0 {
		r.ID = []byte(Erased)
	}
	if len(r.Reason) > 0 {
		r.Reason = []byte(Erased)
	}
	r.Extensions, r.Effects = slices.Clone(r.Extensions), slices.Clone(r.Effects)
	for i, x := range r.Extensions {
		if x.ID == entry.ExtensionValue {
			r.Extensions[i].Data = e.encode(&pb.NewLayout{Layout: routing.Layout, Revised: routing.Revised})
		}
	}
	for i, f := range r.Effects {
		if f.Type != entry.Remind {
			r.Effects[i] = entry.DroppedEffect()
		}
	}
	e.Changed, e.Whole = true, true
}
