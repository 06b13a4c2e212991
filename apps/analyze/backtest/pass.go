package backtest

import (
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// pass is a way to read the rows. Only the rows show whether a cheap pass is enough, so a backtest starts with the
// cheapest one that its file allows, and restarts if necessary.
type pass int

const (
	// streamed takes the range in any order, with its journaled scores.
	streamed pass = iota
	// sorted takes it in order, after the earlier decisions that features of outcomes count.
	sorted
	// full also decides on all earlier events, and trains the models.
	full
)

var (
	errNeedsOrder   = errors.New("the report depends on the order of the events")
	errNeedsHistory = errors.New("an event has no journaled score or decision")
)

func (q Query) cheapestPass() pass {
	retrained := func(m *plan.Model) bool { return m.Label != "" && !q.Journaled[m.Name] }
	switch {
	case slices.ContainsFunc(q.Event.Decider.Models, retrained):
		return full
	case q.ByArrival():
		return sorted
	}
	return streamed
}

// escalate repeats an attempt until its pass is enough.
func escalate(p pass, attempt func(pass) error) error {
	for {
		err := attempt(p)
		switch {
		case errors.Is(err, errNeedsOrder):
			p = sorted
		case errors.Is(err, errNeedsHistory):
			p = full
		default:
			return err
		}
	}
}

// rows selects what a run tests.
func (r *run) rows() training.Query {
	rows := training.Query{App: r.App, Event: r.Event, From: r.firstNeeded(), To: r.To, WithLabels: true,
		WithJSON: r.WithJSON, ByArrival: r.ByArrival(), Unordered: r.pass == streamed, Lists: r.Lists,
		ExpiredBefore: r.ExpiredBefore, Deleted: r.Deleted, Reserve: r.Reserve, Progress: r.Progress.step,
		Recomputed: r.recomputed}
	inputs := append(r.Event.Decider.Inputs(), r.Event.Amount().Column)
	for i := range r.Event.Columns {
		// The other passes train models, or count outcomes.
		if r.pass != streamed || i < len(r.Event.Fields) || slices.Contains(inputs, i) {
			rows.Columns = append(rows.Columns, i)
		}
	}
	if rows.ByArrival && r.To != 0 { // the last rows may look ahead
		rows.To += plan.MaxAhead.Microseconds()
		for _, t := range r.Event.Targets {
			rows.To = max(rows.To, r.To+t.Ahead())
		}
	}
	return rows
}

// firstNeeded returns the event time from which rows can affect the range, or 0 for all.
func (r *run) firstNeeded() int64 {
	if len(r.trainers) > 0 || r.ClosedLoop {
		return 0
	}
	from := r.start
	for _, t := range r.Event.Targets {
		for _, q := range t.Queries {
			switch {
			case !r.outcomes.series[q.Series]:
			case r.pass == full:
				return 0
			default:
				from = min(from, r.start-training.Lookback(q, r.outcomes.seriesOf(q).Shape))
			}
		}
	}
	return max(0, from)
}

// sameRows reports whether two drafts give each event the same columns and labels.
func sameRows(a, b *plan.Version) bool { return proto.Equal(rowDefinition(a), rowDefinition(b)) }

func rowDefinition(v *plan.Version) *pb.Version {
	s := proto.CloneOf(v.Spec)
	s.Decide, s.Models, s.Extended, s.Folds, s.Defaults = nil, nil, false, false, 0
	for _, e := range s.Events {
		e.Fields = spec.WithoutImplied(e.Fields)
	}
	if !slices.ContainsFunc(s.Derived, func(d *appv1.Derived) bool { return strings.Contains(d.Expression, "lists") }) {
		s.Lists = nil
	}
	return &pb.Version{Spec: s, Owners: v.Owners}
}
