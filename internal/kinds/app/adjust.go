package app

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/eval"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A label adjusts the series that leave out its events, or that sum its amounts. A case remembers the sum of what it
// has sent, and ends each turn by sending the difference from what the label's values now amount to.

// maxAmounts values of a label with amounts bound the state of a case.
const maxAmounts = 256

// adjust needs the case's event.
func adjust(t *grains.Turn, s *pb.Case, v *pb.Verdict) {
	if !v.Adjusts || v.Latest == nil && v.Adjusted == nil {
		return
	}
	after := max(0, v.OldestSeries-1)
	wanted := &pb.Adjustments{Label: v.Label, After: after, Through: v.Since}
	if v.Open {
		wanted.Changes, wanted.Incomplete = eval.Adjustments(receivedBy(v)), v.LostAmount
	}
	known := v.Adjusted.GetThrough()
	if known > 0 {
		sendAdjustments(t, s, &pb.Adjustments{Label: v.Label, After: after, Through: known, Incomplete: wanted.Incomplete,
			Changes: eval.Difference(v.Adjusted.Changes, wanted.Changes)}, nil)
	}
	if known < v.Since { // the series that were added since then have nothing yet
		sendAdjustments(t, s, &pb.Adjustments{Label: v.Label, After: max(after, known), Through: v.Since,
			Incomplete: wanted.Incomplete, Changes: wanted.Changes}, nil)
	}
	v.Adjusted = wanted
	if len(wanted.Changes) == 0 {
		v.Adjusted = nil
	}
}

// sendAdjustments takes [pb.Mark.Supplied].
func sendAdjustments(t *grains.Turn, s *pb.Case, a *pb.Adjustments, supplied []byte) {
	if len(a.GetChanges()) == 0 {
		return
	}
	o := s.Opened
	judgment := &pb.Judgment{Decision: plan.ForFeatures(o.Judgment.GetDecision()),
		Values: slices.Concat(o.Judgment.GetValues(), o.Supplied)}
	mark := &pb.Mark{Arrived: o.Arrived, Adjustments: a, Judgment: judgment, Supplied: supplied}
	t.Send(EntityGrain(o.Owner), plan.Marked(o.Event, mark))
}

// keepValues repeats the adjustments for the series that had no value to adjust.
func keepValues(t *grains.Turn, s *pb.Case, e *pb.KeepValues) error {
	switch sender, _ := t.Sender(); {
	case isEvent(s.Successor, sender.Key, e.Arrived):
		s.Successor.Supplied = append(s.Successor.Supplied, e.Supplied...)
	case isEvent(s.Opened, sender.Key, e.Arrived):
		s.Opened.Supplied = append(s.Opened.Supplied, e.Supplied...)
		for _, v := range s.Verdicts {
			sendAdjustments(t, s, v.Adjusted, e.Supplied)
		}
	default:
		dropUnused(t, s)
	}
	return nil
}

// passValues sends the values of a mark from a backfill on to the event's case.
func passValues(t *grains.Turn, mark *pb.Mark) {
	if mark.GetCase() != "" {
		t.Send(CaseGrain(mark.Case), &pb.KeepValues{Arrived: mark.Arrived, Supplied: mark.Supplied})
	}
}

// noteSupplied is a turn of the app. Only the end of the work changes what features return.
func noteSupplied(t *grains.Turn, s *pb.App, e *pb.Supplied) error {
	ended := false
	for _, series := range slices.Concat(s.Active.GetSeries(), s.Pending.GetSeries()) {
		if series.Since == e.Since && series.UnsuppliedFrom != 0 {
			series.UnsuppliedFrom, ended = e.UnsuppliedFrom, e.UnsuppliedFrom == 0
		}
	}
	if !ended {
		return nil
	}
	return changed(t, s)
}

// Unsupplied returns the series of a version, which may be nil, that lack the values of some decisions.
func Unsupplied(v *pb.Version) []*pb.SeriesSpec {
	return slices.DeleteFunc(slices.Clone(v.GetSeries()), func(s *pb.SeriesSpec) bool { return s.UnsuppliedFrom == 0 })
}
