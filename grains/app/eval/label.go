package eval

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// changesOf returns the labels that change a value, if an event gets them in this order. Of those that arrive before
// the journal time opened, only the winner takes effect.
func changesOf(labels []*pb.Label, opened int64) (changes []*pb.Label) {
	winners := make([]*pb.Label, 0, 4)
	for _, label := range labels {
		if !plan.Replaces(label, Latest(winners, label.Id)) {
			continue
		}
		winners = append(winners, label)
		if label.Arrived < opened {
			changes = slices.DeleteFunc(changes, func(l *pb.Label) bool { return l.Id == label.Id })
		}
		if last := Latest(changes, label.Id); last == nil || last.Value != label.Value {
			changes = append(changes, label)
		}
	}
	return changes
}

// Timeline returns the values that change a label, if they arrive in order of their times.
func Timeline(labels []*pb.Label) []*pb.Label { return changesOf(inOrderOfTime(labels), math.MinInt64) }

func inOrderOfTime(labels []*pb.Label) []*pb.Label {
	sorted := slices.Clone(labels)
	slices.SortStableFunc(sorted, func(a, b *pb.Label) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Arrived, b.Arrived))
	})
	return sorted
}

// Latest returns the last value of the label with an id, or nil.
func Latest(changes []*pb.Label, id uint32) *pb.Label {
	for _, label := range slices.Backward(changes) {
		if label.Id == id {
			return label
		}
	}
	return nil
}

// IsVoid reports whether an event cannot mature for a label, as a failed payment can get no chargeback. It takes the
// latest values of that label and of the one that its unless names. Either may be nil.
func IsVoid(own, unless *pb.Label) bool { return own == nil && unless.GetValue() }
