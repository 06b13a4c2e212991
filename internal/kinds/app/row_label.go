package app

import (
	"slices"

	"github.com/granary-dev/granary/grains"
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

// rowLabelShift leaves room for all seqs that an owner can reach.
const rowLabelShift = 48

// RowLabelSeq returns the seq under which an owner retracts the label with an index in one of its records.
func RowLabelSeq(seq uint64, index int) uint64 { return seq | uint64(index+1)<<rowLabelShift }

// RecordSeq reverses [RowLabelSeq]. It returns any other seq as it is.
func RecordSeq(seq uint64) uint64 { return seq & (1<<rowLabelShift - 1) }

// retractedCount takes a decision, or only one label of its row, out of a tally.
func retractedCount(s *pb.Entity, e *pb.RetractEvent) *pb.Count {
	count := countOf(e.Type, e.Time, e.Decision)
	if RecordSeq(e.Seq) != e.Seq {
		count.Change = &pb.LabelCount{Label: e.FalseLabels[0], Negatives: -1}
		return count
	}
	count.Retracted = true
	for i, id := range e.FalseLabels {
		if !hasSeq(s.RetractedSeqs, RowLabelSeq(e.Seq, i)) {
			count.FalseLabels = append(count.FalseLabels, id)
		}
	}
	return count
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

// forgetRowLabel follows the retraction of a label alone. If a row held it, the owner no longer counts it as false.
func forgetRowLabel(t *grains.Turn, s *pb.Case, v *pb.Verdict, retracted *pb.Label) {
	if next := s.Successor; next != nil && plan.IsLabelOfRow(retracted, next.Arrived) {
		next.RowLabels = slices.DeleteFunc(next.RowLabels, func(l *pb.RowLabel) bool { return l.Id == v.Label })
	}
	if !v.CountedFalse || !plan.IsLabelOfRow(retracted, s.Opened.GetArrived()) {
		return
	}
	v.CountedFalse = false
	if v.Applied != nil { // the case has counted only its difference from false
		countLabel(t, s.Opened, &pb.Verdict{Label: v.Label}, retracted)
	}
}
