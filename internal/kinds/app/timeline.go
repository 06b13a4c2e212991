package app

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/eval"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A value that arrives after a later one changes no current feature, but reads of the time between the two must see it.
// So each turn of a case ends by revising the marks.

// datedLabel is [labelAndFetch] for version 4. A label keeps the form of its first mark, so that it can take that back.
func datedLabel(t *grains.Turn, s *pb.Case, e *pb.Label) error {
	if e.Item == 0 { // a shown item is never stopped
		v := verdictOf(s, e.Id, 0)
		v.Dated = v.Dated || v.Latest == nil
	}
	return labelAndFetch(t, s, e)
}

// reviseMarks bounds its sends, for a list with many labels.
func reviseMarks(t *grains.Turn, s *pb.Case) {
	sends := 0
	for _, v := range s.Verdicts {
		if isRevisable(s, v) && sends < maxReceived {
			sends += revise(t, s, v, false)
		}
	}
}

// isRevisable is false for a label whose earliest values were dropped.
func isRevisable(s *pb.Case, v *pb.Verdict) bool {
	applied := v.Open && v.Applied != nil && len(v.Waiting) == 0 && !Indexed(s.Opened)
	return applied && len(v.Received) > 0 && len(v.Received) < maxReceived
}

func revise(t *grains.Turn, s *pb.Case, v *pb.Verdict, refill bool) (sends int) {
	v.Marks = slices.DeleteFunc(v.Marks, func(m *pb.Mark) bool { return m.Label.Since != v.Since })
	var sent []plan.Fact
	for _, mark := range v.Marks {
		if !mark.Stopped || mark.Dated || mark.Label.Value {
			sent = append(sent, plan.Fact{Label: mark.Label, Stopped: mark.Dated})
		}
	}
	revisions := eval.Revise(sent, eval.Marks(eval.Timeline(v.Received), v.Dated && wasStopped(s)))
	for _, fact := range revisions {
		mark := &pb.Mark{Label: proto.CloneOf(fact.Label), Arrived: s.Opened.Arrived, Retracted: fact.Retracted,
			Stopped: fact.Stopped, Dated: fact.Stopped}
		mark.Label.Since = v.Since
		routed := proto.CloneOf(mark)
		routed.Label.Refill = refill
		routeMark(t, s, v, routed)
		switch last := len(v.Marks) - 1; {
		case !mark.Retracted:
			v.Marks = append(v.Marks, mark)
		case v.Marks[last].Stopped && !v.Dated: // its event stays in the series, as with a false label
			v.Marks[last] = proto.CloneOf(v.Marks[last])
			v.Marks[last].Label.Value = false
		default:
			v.Marks = v.Marks[:last]
		}
	}
	return len(revisions)
}
