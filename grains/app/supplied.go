package app

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// keepValues repeats the adjustments for the series that had no value to adjust.
func keepValues(t *grains.Turn, s *pb.Case, e *pb.KeepValues) error {
	switch sender, _ := t.Sender(); {
	case isEvent(s.Successor, sender.Key, e.Arrived):
		s.Successor.Supplied = append(s.Successor.Supplied, e.Supplied...)
	case isEvent(s.Opened, sender.Key, e.Arrived):
		s.Opened.Supplied = append(s.Opened.Supplied, e.Supplied...)
		for _, v := range s.Verdicts {
			labelsOf(t, s).SendAdjustments(v.Adjusted, e.Supplied)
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
