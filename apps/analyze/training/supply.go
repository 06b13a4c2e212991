package training

import (
	"context"
	"iter"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
)

// Supplied yields the events of a query with the values that their decisions lack for some series. It sets the query's
// columns. A journaled value stands even if a correction has changed the history that its decision saw.
func (q Query) Supplied(ctx context.Context, source Source, series []*plan.Aggregated) iter.Seq2[*Row, error] {
	q.Columns, q.WithJSON, q.Unordered = nil, true, true
	for _, a := range series {
		q.Columns = append(q.Columns, a.Column)
	}
	return func(yield func(*Row, error) bool) {
		for row, err := range q.rowsOf(ctx, source, manyRows) {
			if err == nil {
				row.Supplied = row.recorded().Supply(q.Event, series, row.Row)
			}
			if !yield(row, err) {
				return
			}
		}
	}
}

// Fact returns what the entities take from an event.
func (e Event) Fact() plan.Fact {
	values := e.Judgment.GetValues()
	if e.Supplied != nil {
		values = slices.Concat(values, e.Supplied)
	}
	return plan.FactOf(nil, e.Judgment.GetDecision(), values)
}

// aggregated returns the needed series that take a column of the decisions on a type of event.
func (c *computation) aggregated(event string) []*plan.Aggregated {
	declared := c.App.Active.Event(event)
	if declared == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(declared.Aggregated), func(a *plan.Aggregated) bool {
		return !c.series[a.Shape.Id]
	})
}

// readSupplied is [Source.Read] with [Event.Supplied]. A value may need features of other values, so it recurses.
func (c *computation) readSupplied(ctx context.Context, source Source, ranges []Range) iter.Seq2[Event, error] {
	plain, nested := c.splitRanges(ranges)
	return func(yield func(Event, error) bool) {
		for _, q := range nested {
			for row, err := range q.Supplied(ctx, source, c.aggregated(q.Event.Name)) {
				if err != nil {
					yield(Event{}, err)
					return
				}
				if !yield(row.Event, nil) {
					return
				}
			}
		}
		if plain == nil {
			return
		}
		for e, err := range source.Read(ctx, plain...) {
			isNested := slices.ContainsFunc(nested, func(q *Query) bool { return q.Event.Name == e.Type })
			if !isNested && !yield(e, err) {
				return
			}
		}
	}
}

// splitRanges replaces the ranges of each type whose values are needed with one query that covers them.
func (c *computation) splitRanges(ranges []Range) (plain []Range, nested []*Query) {
	for _, r := range ranges {
		i := slices.IndexFunc(nested, func(q *Query) bool { return q.Event.Name == r.Type })
		switch {
		case len(c.aggregated(r.Type)) == 0:
			plain = append(plain, r)
		case i < 0:
			nested = append(nested, &Query{App: c.App, Event: c.App.Active.Event(r.Type), From: r.From, To: r.To,
				Lists: c.Lists, ExpiredBefore: c.ExpiredBefore, Deleted: c.Deleted, Reserve: c.Reserve, Progress: c.Progress,
				Recomputed: c.Recomputed})
		case r.To == 0 || nested[i].To == 0:
			nested[i].From, nested[i].To = min(nested[i].From, r.From), 0
		default:
			nested[i].From, nested[i].To = min(nested[i].From, r.From), max(nested[i].To, r.To)
		}
	}
	return plain, nested
}
