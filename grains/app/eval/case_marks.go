package eval

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A mark passes a changed value to the features of a label. A value that arrives after a later one changes no current
// feature, but reads of the time between the two must see it, so the case then revises its marks.

// markOf returns what a new value of a label means for the entities of its event, if anything. was is nil at first.
// Entities take an unlabelled event for false, but do not know a stopped one until it has a label.
func markOf(was *bool, label *pb.Label, stopped bool) (_ plan.Fact, ok bool) {
	fact := plan.Fact{Label: label, Stopped: stopped && was == nil}
	return fact, fact.Stopped || label.Value != (was != nil && *was)
}

// sentMarks returns the marks of a label. Most have one value, from which its mark follows.
func (c Case) sentMarks(v *pb.Verdict) []*pb.Mark {
	if len(v.Received) > 0 || v.Applied == nil || !*v.Applied && !c.Stopped() {
		return v.Marks
	}
	mark := c.newMark(v, v.Latest, c.Stopped())
	mark.Label.Value = *v.Applied
	return []*pb.Mark{mark}
}

// newMark takes [plan.Fact.Stopped].
func (c Case) newMark(v *pb.Verdict, value *pb.Label, stopped bool) *pb.Mark {
	label := proto.CloneOf(value)
	label.Since = v.Since
	return &pb.Mark{Label: label, Arrived: c.Opened.Arrived, Stopped: stopped, Dated: stopped && v.Dated}
}

func (c Case) sendMark(v *pb.Verdict, stopped bool) {
	mark := c.newMark(v, v.Latest, stopped)
	noteMark(v, mark)
	c.routeMark(v, mark)
}

func (c Case) routeMark(v *pb.Verdict, mark *pb.Mark) {
	mark.Label.OldestSeries = v.OldestSeries
	c.Effects.Mark(c.subject(v), mark)
}

func noteMark(v *pb.Verdict, mark *pb.Mark) {
	if len(v.Received) == 0 {
		return
	}
	v.Marks = append(currentMarks(v), mark)
	if len(v.Marks) > maxReceived {
		v.Marks = slices.Delete(v.Marks, 1, 3) // consecutive marks cancel each other
	}
}

// currentMarks drops the marks from before the label was added again.
func currentMarks(v *pb.Verdict) []*pb.Mark {
	return slices.DeleteFunc(v.Marks, func(m *pb.Mark) bool { return m.Label.Since != v.Since })
}

// repeatMarks sends the value of a label to its new series. In a rebuild, no older series may take any of the marks.
func (c Case) repeatMarks(v *pb.Verdict, rebuilt bool) {
	if v.GetApplied() || v.Applied != nil && c.Stopped() {
		noteMark(v, c.newMark(v, v.Latest, c.Stopped()))
		mark := c.newMark(v, v.Latest, c.Stopped())
		mark.Label.Refill = rebuilt
		c.routeMark(v, mark)
	}
	if rebuilt && v.Item == 0 && c.isRevisable(v) {
		c.revise(v, true)
	}
}

// reviseMarks bounds its effects, for a list with many labels.
func (c Case) reviseMarks() {
	sent := 0
	for _, v := range c.Verdicts {
		if c.isRevisable(v) && sent < maxReceived {
			sent += c.revise(v, false)
		}
	}
}

// isRevisable is false for a label whose earliest values were dropped.
func (c Case) isRevisable(v *pb.Verdict) bool {
	applied := v.Open && v.Applied != nil && len(v.Waiting) == 0 && !Indexed(c.Opened)
	return applied && len(v.Received) > 0 && len(v.Received) < maxReceived
}

// revise turns the marks of a label into those of its [Timeline], and returns how many it has sent.
func (c Case) revise(v *pb.Verdict, refill bool) int {
	v.Marks = currentMarks(v)
	var sent, wanted []plan.Fact
	for _, mark := range v.Marks {
		if !mark.Stopped || mark.Dated || mark.Label.Value {
			sent = append(sent, plan.Fact{Label: mark.Label, Stopped: mark.Dated})
		}
	}
	var was *bool
	for _, change := range Timeline(v.Received) {
		if fact, ok := markOf(was, change, v.Dated && c.Stopped()); ok {
			wanted = append(wanted, fact)
		}
		was = &change.Value
	}
	revisions := revisionsOf(sent, wanted)
	for _, fact := range revisions {
		mark := c.newMark(v, fact.Label, fact.Stopped)
		mark.Retracted, mark.Dated = fact.Retracted, fact.Stopped
		routed := proto.CloneOf(mark)
		routed.Label.Refill = refill
		c.routeMark(v, routed)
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

// revisionsOf returns the marks that turn those that were sent into the wanted ones. The removals come first.
func revisionsOf(sent, wanted []plan.Fact) (marks []plan.Fact) {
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
