package scan

import (
	"slices"
	"strings"

	"github.com/granary-dev/granary/persistence/segment"
)

// AppEvents selects the Event and Recheck records of an app.
type AppEvents struct {
	App string
	// Type is a type of event of the app. Empty means all.
	Type string
	// Marks selects the marks of the events instead of the events.
	Marks bool
	// EventTime is in Unix microseconds. It may hold the record's own event time or the one that its turn read.
	EventTime Interval
	// Time is the journal time.
	Time Interval
}

// overlaps reports whether the interval has any time from first to last, inclusive.
func (i Interval) overlaps(first, last int64) bool {
	return (i.From == 0 || last >= i.From) && (i.To == 0 || first < i.To)
}

// spanFilter is a request for events in the terms of segments' summaries. It serves blocks and single records.
type spanFilter struct {
	request   *Request
	kind, app segment.Tag
	messages  []segment.Tag
	eventTime Interval
	appEvents []taggedEvents
}

type taggedEvents struct {
	AppEvents
	app, eventType segment.Tag
}

func newSpanFilter(r *Request) *spanFilter {
	f := &spanFilter{request: r, kind: segment.TagOf(r.Name), eventTime: Interval{From: r.EventTime.From / 1000}}
	if r.EventTime.To != 0 {
		f.eventTime.To = r.EventTime.To/1000 + 1
	}
	if app, _, ok := strings.Cut(r.Keys.prefix(), "/"); ok {
		f.app = segment.TagOf(app)
	}
	for _, name := range r.Types {
		f.messages = append(f.messages, segment.TagOf(name))
	}
	for _, e := range r.AppEvents {
		f.appEvents = append(f.appEvents, taggedEvents{e, segment.TagOf(e.App), segment.TagOf(e.Type)})
	}
	return f
}

// Wants implements [persistence.SpanFilter].
func (f *spanFilter) Wants(s segment.Span, minTime, maxTime int64) bool {
	switch {
	case f.request.late(minTime): // reading it ends the scan
		return true
	case s.Kind != f.kind,
		s.App != 0 && f.app != 0 && s.App != f.app,
		f.messages != nil && !slices.Contains(f.messages, s.Message),
		!f.eventTime.overlaps(s.Min, s.Max):
		return false
	}
	for i := range f.appEvents {
		e := &f.appEvents[i]
		if e.has(s.Class) && e.EventTime.overlaps(s.Min, s.Max) && e.Time.overlaps(minTime, maxTime) {
			return true
		}
	}
	return f.appEvents == nil
}

func (e *taggedEvents) has(c segment.Class) bool {
	return c.App == e.app && c.Type != 0 && c.Mark == e.Marks && (e.Type == "" || c.Type == e.eventType)
}
