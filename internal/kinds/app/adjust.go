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
	applyUnless(t, s, v)
	if !v.Adjusts || v.Latest == nil && v.Adjusted == nil {
		return
	}
	wanted := &pb.Adjustments{}
	if v.Open {
		wanted.Changes, wanted.Incomplete = eval.Adjustments(receivedBy(v)), v.LostAmount
	}
	v.Adjusted = sendDifference(t, s, v, v.Adjusted, wanted)
}

// sendDifference takes the sum of what was sent for a label, and returns the new sum. An empty one is nil.
func sendDifference(t *grains.Turn, s *pb.Case, v *pb.Verdict, sent, wanted *pb.Adjustments) *pb.Adjustments {
	wanted.Label, wanted.After, wanted.Through = v.Label, max(0, v.OldestSeries-1), v.Since
	send := func(after, through int64, changes []*pb.Adjustment) {
		sendAdjustments(t, s, &pb.Adjustments{Label: v.Label, After: after, Through: through, Changes: changes,
			Incomplete: wanted.Incomplete, Void: wanted.Void}, nil)
	}
	known := sent.GetThrough()
	if known > 0 {
		send(wanted.After, known, eval.Difference(sent.Changes, wanted.Changes))
	}
	if known < v.Since { // the series that were added since then have nothing yet
		send(max(wanted.After, known), v.Since, wanted.Changes)
	}
	if len(wanted.Changes) == 0 {
		return nil
	}
	return wanted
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
