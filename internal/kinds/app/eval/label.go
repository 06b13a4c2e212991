package eval

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Mark returns what a new value of a label tells the entities of its event, if anything. was is nil at first.
// Entities take an unlabelled event for false, but do not know a stopped one until it has a label.
func Mark(was *bool, label *pb.Label, stopped bool) (_ plan.Fact, ok bool) {
	fact := plan.Fact{Label: label, Stopped: stopped && was == nil}
	return fact, fact.Stopped || label.Value != (was != nil && *was)
}

// ValueOf returns the value of a label, which may be nil.
func ValueOf(label *pb.Label) *bool {
	if label == nil {
		return nil
	}
	return &label.Value
}

// Marks returns the marks of an event's [Changes].
func Marks(changes []*pb.Label, stopped bool) (marks []plan.Fact) {
	for i, label := range changes {
		fact, ok := Mark(ValueOf(Latest(changes[:i], label.Id)), label, stopped)
		if ok {
			marks = append(marks, fact)
		}
	}
	return marks
}

// Changes returns the labels that change a value, if an event gets them in this order. Of those that arrive before the
// journal time opened, only the winner takes effect.
func Changes(labels []*pb.Label, opened int64) (changes []*pb.Label) {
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

// Timeline returns the [Changes] of labels that arrive in order of their times.
func Timeline(labels []*pb.Label) []*pb.Label { return Changes(inOrderOfTime(labels), math.MinInt64) }

func inOrderOfTime(labels []*pb.Label) []*pb.Label {
	sorted := slices.Clone(labels)
	slices.SortStableFunc(sorted, func(a, b *pb.Label) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Arrived, b.Arrived))
	})
	return sorted
}

// Revise returns the marks that turn those that were sent for one label into the wanted ones. The removals come first.
func Revise(sent, wanted []plan.Fact) (marks []plan.Fact) {
	same := func(a, b plan.Fact) bool { return a.Label.Value == b.Label.Value && a.Label.Time == b.Label.Time }
	kept := 0
	for kept < min(len(sent), len(wanted)) && same(sent[kept], wanted[kept]) {
		kept++
	}
	for _, mark := range slices.Backward(sent[kept:]) {
		mark.Retracted = true
		marks = append(marks, mark)
	}
	return append(marks, wanted[kept:]...)
}

// MarksOf returns what the entities of an event get from the last of its labels, which are in order of arrival.
func MarksOf(labels []*pb.Label, stopped bool) []plan.Fact {
	id := labels[len(labels)-1].Id
	own := slices.DeleteFunc(slices.Clone(labels), func(l *pb.Label) bool { return l.Id != id })
	return Revise(Marks(Timeline(own[:len(own)-1]), stopped), Marks(Timeline(own), stopped))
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
