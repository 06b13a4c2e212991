package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// CountsDecisions reports whether the samples that an event gives to the target depend on its decision.
func (t *Target) CountsDecisions() bool {
	return slices.ContainsFunc(t.sources, func(s source) bool { return spec.OfDecisions(s.feature) })
}

// SkipsStopped reports whether the target has the series of a label, which leaves out a stopped event.
func (t *Target) SkipsStopped() bool {
	return slices.ContainsFunc(t.sources, func(s source) bool { return s.label != nil })
}

// MarkedKeys returns the grain keys whose features the labels of an event change.
func (e *Event) MarkedKeys(row Row) (keys []string) {
	for _, t := range e.Targets {
		if !slices.ContainsFunc(t.sources, func(s source) bool { return s.label != nil || spec.IsAdjusted(s.feature) }) {
			continue
		}
		if key := t.GrainKey(row); key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

// DecisionsRead reports whether any decision has a feature that labels change, and one that pairs change.
func (v *Version) DecisionsRead() (labels, pairs bool) {
	for _, e := range v.Events {
		for i := 0; e.Decider != nil && i < len(e.Targets); i++ {
			for _, q := range e.Targets[i].Queries {
				labels = labels || q.Labels || q.Adjusted
				pairs = pairs || q.Aggregate == appv1.Aggregate_AGGREGATE_TOGETHER
			}
		}
	}
	return labels, pairs
}

// OrderedEnds reports whether a feature picks the first sample of a series, and how many of its last ones.
func (e *Entity) OrderedEnds(series uint32) (first bool, last int) {
	for _, q := range e.Queries {
		switch {
		case q.Series != series:
		case q.Aggregate == appv1.Aggregate_AGGREGATE_FIRST:
			first = true
		case q.Aggregate == appv1.Aggregate_AGGREGATE_LAST:
			last = max(last, 1, int(q.N))
		}
	}
	return first, last
}

// HasSince reports whether a feature depends on the order of two types of events.
func (e *Entity) HasSince() bool {
	return slices.ContainsFunc(e.Features, func(f *appv1.Feature) bool { return f.Since != "" })
}

// NeedsID reports whether an outcome can depend on the event's id.
func (d *Decider) NeedsID() bool { return d.Holdout != 0 }

// ReachesOtherKeys reports whether an event can change keys that it does not name, through a label or a pair.
func (e *Event) ReachesOtherKeys() bool { return e.ReachesCases() || e.pairs }
