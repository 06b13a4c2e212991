package app

import (
	"slices"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A false label changes no feature, so an imported row's own record can hold it. The owner counts it, and the case
// takes it from the Open.

// LabelIDs returns the ids of a row's labels.
func LabelIDs(labels []*pb.RowLabel) (ids []uint32) {
	for _, l := range labels {
		ids = append(ids, l.Id)
	}
	return ids
}

func takeRowLabel(s *pb.Case, v *pb.Verdict, given []*pb.RowLabel, counted bool) {
	i := slices.IndexFunc(given, func(l *pb.RowLabel) bool { return l.Id == v.Label })
	if i < 0 {
		return
	}
	label := plan.LabelOfRow(given[i], v.Label, s.Opened.Arrived)
	noteReceived(s, v, label)
	if plan.Replaces(label, v.Latest) {
		v.Latest = label
	}
	if counted {
		v.CountedFalse, v.Applied = true, new(false)
	}
}

// dropRowLabel follows the retraction of the row. Its other labels wait for the next event with the id.
func dropRowLabel(s *pb.Case, v *pb.Verdict) {
	isOwn := func(l *pb.Label) bool { return plan.IsLabelOfRow(l, s.Opened.Arrived) }
	if slices.ContainsFunc(receivedBy(v), isOwn) {
		setReceived(v, slices.DeleteFunc(slices.Clone(receivedBy(v)), isOwn))
	}
	v.CountedFalse = false
}
