package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Feeds reports whether the events of a type, their labels, their lines or their timers count in the features of an
// event of the version.
func (v *Version) Feeds(name string, reader *Event) bool {
	from := v.Event(name)
	if from == nil {
		return false
	}
	for _, e := range v.Events {
		if e.Parent == name && v.Feeds(e.Name, reader) {
			return true
		}
		for _, t := range e.Targets {
			read := slices.ContainsFunc(reader.Targets, func(other *Target) bool { return other.Entity == t.Entity })
			if read && (e == from && len(t.sources) > 0 || t.countsLabelOf(from)) {
				return true
			}
		}
	}
	return false
}

func (t *Target) countsLabelOf(from *Event) bool {
	return slices.ContainsFunc(t.sources, func(s source) bool {
		labels := spec.LabelsOf(s.event.file, s.feature)
		forwards := func(c *ClaimSource) bool { return c.Of == s.event.Name && len(labels) > 0 }
		gives := func(l *LabelSource) bool { return slices.Contains(labels, l.Name) }
		return slices.ContainsFunc(from.Claims, forwards) || slices.ContainsFunc(from.Gives, gives)
	})
}

// SourceFeeds is [Version.Feeds] for all the events of a source.
func (v *Version) SourceFeeds(name string, reader *Event) bool {
	return slices.ContainsFunc(v.SourceEvents(name), func(event string) bool { return v.Feeds(event, reader) })
}

// SourceEvents returns the types of events that a source routes to.
func (v *Version) SourceEvents(name string) (events []string) {
	for _, route := range spec.Find(v.Spec.Sources, name).GetRoutes() {
		events = append(events, route.Events...)
	}
	return events
}

// Causes reports whether an event type is another, or has it among its lines and timers, at any depth.
func (v *Version) Causes(name, other string) bool {
	for e := v.Event(other); e != nil; e = v.Event(e.Parent) {
		if e.Name == name {
			return true
		}
	}
	return false
}

// Concerns reports whether the events of a type can start or cancel a timer, or count in the features of its decision.
func (v *Version) Concerns(name, timer string) bool {
	e := v.Event(timer)
	cancels := func(unless *appv1.EventFilter) bool { return v.Causes(name, unless.Event) }
	return v.Causes(name, timer) || slices.ContainsFunc(e.EventSpec.Timer.Unless, cancels) ||
		e.Decider != nil && v.Feeds(name, e)
}

// DecisionsCount reports whether a timer counts in the features of the decisions on a type of event or on its lines.
func (v *Version) DecisionsCount(name, timer string) bool {
	return slices.ContainsFunc(v.Events, func(e *Event) bool {
		return e.Decider != nil && (e.Name == name || e.Parent == name && e.Timer == nil) && v.Feeds(timer, e)
	})
}
