package plan

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// An event may be decided after others that have a later time. What it should see of those depends on the rule:
//
//   - A limit must count them, or a late payment would pass it. A total of the decided type of event, or of a label,
//     therefore looks ahead by its whole window.
//   - A rule about what came before must not. A transfer does not follow a password reset that has a later time. A
//     feature that depends on order, or that counts another type of event, therefore does not look ahead.
//
// An entity has one set of queries for all decisions. If two of them read a feature differently, the limit wins.

// usage is how the live rules read a feature. A later value overrides an earlier one.
type usage uint8

const (
	unread usage = iota
	asSequence
	asTotal
	// asLimit is a total that a stopping rule reads.
	asLimit
)

// dependOnOrder has the aggregates that pick among the events by their times.
var dependOnOrder = []appv1.Aggregate{
	appv1.Aggregate_AGGREGATE_FIRST, appv1.Aggregate_AGGREGATE_LAST, appv1.Aggregate_AGGREGATE_TOGETHER,
	appv1.Aggregate_AGGREGATE_SINCE_FIRST, appv1.Aggregate_AGGREGATE_SINCE_LAST, appv1.Aggregate_AGGREGATE_STREAK,
	appv1.Aggregate_AGGREGATE_SINCE_STREAK, appv1.Aggregate_AGGREGATE_CLEAN,
}

// compileLookAheads adjusts the live queries of all entities to the compiled rules.
func (v *Version) compileLookAheads(features []feature) {
	// Features with one definition share a column of the journal, so they must have one value.
	definitions, usages := map[*appv1.Feature]string{}, map[string]usage{}
	for _, f := range features {
		definitions[f.Feature] = f.column
	}
	for _, e := range v.Events {
		for _, t := range e.Targets {
			for i, f := range t.Features {
				usages[definitions[f]] = max(usages[definitions[f]], e.usageOf(t.FirstColumn+i, f))
			}
		}
	}
	for _, e := range v.Entities {
		for i, f := range e.Features {
			live, r := e.liveQueries[i], usages[definitions[f]]
			live.Ahead = v.aheadOf(f, r)
			if live.Ahead > 0 && (f.AheadMicros != nil || r == asLimit) {
				e.guarded = append(e.guarded, i)
			}
		}
		e.liveEncoded = encodeQueries(e.liveQueries)
	}
}

func (e *Event) usageOf(column int, f *appv1.Feature) usage {
	if e.Decider == nil {
		return unread
	}
	rules := e.Decider.LiveRulesOn(column)
	ofLabel := f.Label != "" || f.AmountOf != ""
	switch {
	case rules == nil:
		return unread
	case slices.Contains(dependOnOrder, f.Aggregate), !ofLabel && !e.OccursWith(f.Event):
		return asSequence
	case !ofLabel && IsCumulative(f) && slices.ContainsFunc(rules, e.Decider.MayStop):
		return asLimit
	}
	return asTotal
}

func (v *Version) aheadOf(f *appv1.Feature, r usage) int64 {
	switch {
	case f.AheadMicros != nil || r >= asTotal:
		return AheadOfTotal(f)
	case r == unread, f.Aggregate == appv1.Aggregate_AGGREGATE_LAST && f.WindowMicros == 0:
		// Such a last is from before release 0.9.0. Its key has dropped the value that a later one has displaced.
		return meaningOf(v.Spec).ahead.Microseconds()
	}
	return 0
}

// AheadOfTotal returns the look-ahead of a total that a rule reads. No event time is beyond the longest window.
func AheadOfTotal(f *appv1.Feature) int64 {
	if f.AheadMicros != nil {
		return *f.AheadMicros
	}
	return cmp.Or(f.WindowMicros, spec.MaxWindow.Microseconds())
}

// IsCumulative reports whether each further event can raise a feature.
func IsCumulative(f *appv1.Feature) bool {
	return f.Aggregate == appv1.Aggregate_AGGREGATE_COUNT || f.Aggregate == appv1.Aggregate_AGGREGATE_SUM ||
		f.Aggregate == appv1.Aggregate_AGGREGATE_DISTINCT
}

// OccursWith reports whether a type of event is this one, its line, or the parent of this line.
func (e *Event) OccursWith(name string) bool {
	whole := func(event *appv1.EventSpec) string {
		if event.Each != "" {
			return event.Parent
		}
		return event.Name
	}
	return whole(e.EventSpec) == whole(spec.Find(e.file.Events, name))
}

// MayStop reports whether the rule with an index stops an event, or adds points.
func (d *Decider) MayStop(index int) bool {
	return d.Rules[index].Points > 0 || spec.Stops(d.DecideSpec, d.Rules[index].Then)
}

// Guards reports whether the feature with an index must count the events that overtake a decision: a stopping rule
// limits it, or it declares a look-ahead.
func (e *Entity) Guards(i int) bool { return slices.Contains(e.guarded, i) }

// HasGuard reports whether [Entity.Guards] is true of any feature.
func (e *Entity) HasGuard() bool { return e.guarded != nil }

// Ahead returns how far the entity's features look ahead in a live decision.
func (e *Entity) Ahead() (micros int64) {
	for _, q := range e.liveQueries {
		micros = max(micros, q.Ahead)
	}
	return micros
}
