package segment

import (
	"bytes"
	"cmp"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
)

// Tag is the hash of a name. It is never 0. A collision only makes a reader read more.
type Tag uint32

// TagOf returns the tag of a name.
func TagOf(name string) Tag { return Tag(xxhash.Sum64String(name) | 1) }

func tagOfBytes(name []byte) Tag { return Tag(xxhash.Sum64(name) | 1) }

// Class groups the records that readers select together.
type Class struct {
	Kind, Message Tag
	// App is set for all records of apps' entities. Type and Mark are set for their stored events.
	App, Type Tag
	Mark      bool
}

// Span bounds the event times of a class's records, in Unix microseconds. Both ends are included.
type Span struct {
	Class
	Min, Max int64
}

func (s *Span) include(from, to int64) { s.Min, s.Max = min(s.Min, from), max(s.Max, to) }

// SpanOf returns the span of one record. All apps store their events in one kind and two messages, so it looks inside
// them. The span of such an event also covers the time that its turn read from it.
func SpanOf(r *entry.Record) Span {
	at := cmp.Or(r.EventTime, r.Time*1000) / 1000
	s := Span{Class: Class{Kind: TagOf(r.Kind), Message: TagOf(r.Event)}, Min: at, Max: at}
	if r.Kind != wire.OwnerKind {
		return s
	}
	app, _, _ := bytes.Cut(r.Key, []byte("/"))
	s.App = tagOfBytes(app)
	if !wire.HoldsEvent(r.Event) {
		return s
	}
	event := wire.EventOf(r.Event, r.Payload)
	s.Type, s.Mark = tagOfBytes(event.Type()), event.IsMark()
	if routing := r.Value(); len(routing) > 0 {
		routed := wire.Time(routing)
		s.include(routed, routed)
	}
	return s
}
