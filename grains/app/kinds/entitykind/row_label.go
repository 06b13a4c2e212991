package entitykind

import (
	"github.com/granary-dev/granary/grains/app/kinds/tallykind"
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
	count := tallykind.CountOf(e.Type, e.Time, e.Decision)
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
