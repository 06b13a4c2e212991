package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
)

// Assumption says in which of the series that select decisions an undecided event counts.
type Assumption uint8

const (
	// Approved takes the series of approved events.
	Approved Assumption = iota
	// Certain takes none.
	Certain
	// Possible takes all.
	Possible
)

// Assuming changes a [Event.HeldFact].
func (f Fact) Assuming(a Assumption) Fact {
	f.assumption = a
	return f
}

// countsHeld reports whether a series takes an event before its decision.
func (s *source) countsHeld(a Assumption) bool {
	knownEarly := !s.feature.Score && (s.aggregated == nil || !s.aggregated.readsFeatures)
	isApproved := a == Approved && spec.CountsApproved(s.event.file, s.feature)
	return knownEarly && (isApproved || a == Possible || !spec.SelectsDecisions(s.feature))
}

// HoldsDecisions reports whether the target counts a held event in a series that its decision may keep it out of.
func (t *Target) HoldsDecisions() bool {
	isHeld := func(s source) bool { return spec.OfDecisions(s.feature) && s.countsHeld(Approved) }
	return t.Contested != nil || slices.ContainsFunc(t.sources, isHeld)
}

// Holds reports whether the feature with an index counts the held events that it may select.
func (t *Target) Holds(feature int) bool {
	isHeld := func(s source) bool { return s.Shape.Id == t.Queries[feature].Series && s.countsHeld(Possible) }
	return t.StaleMicros == 0 && slices.ContainsFunc(t.sources, isHeld)
}

// HeldFact returns the fact of an event that has yet to be decided. It asks for the lists only if a value needs them.
func (e *Event) HeldFact(fields Row, lists func() *Lists) Fact {
	fact := Fact{Stopped: true, held: true} // the series of labels depend on the decision
	early := slices.DeleteFunc(slices.Clone(e.Aggregated), func(a *Aggregated) bool { return a.readsFeatures })
	if len(early) > 0 {
		row, precisions := e.Widen(slices.Clone(fields)), make([]aggregate.Precision, len(e.Columns))
		e.DeriveWith(row, precisions, lists())
		fact.Values = e.Supply(early, nil, row, precisions)
	}
	return fact
}
