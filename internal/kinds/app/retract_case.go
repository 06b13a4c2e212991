package app

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/eval"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/review"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxReceived values and marks of each label bound the state of a case, and the effects of a retraction.
const maxReceived = 32

// sameLabel compares two values of one label. Those of an earlier release have no origin.
func sameLabel(a, b *pb.Label) bool {
	return a.Arrived == b.Arrived && a.Time == b.Time && a.Value == b.Value && a.Via == b.Via &&
		(a.Origin == b.Origin || a.Origin == 0 || b.Origin == 0)
}

func indexOfLabel(labels []*pb.Label, l *pb.Label) int {
	return slices.IndexFunc(labels, func(other *pb.Label) bool { return sameLabel(l, other) })
}

// receivedBy returns the values of a label in order of arrival.
func receivedBy(v *pb.Verdict) []*pb.Label {
	if len(v.Received) == 0 && v.Latest != nil {
		return []*pb.Label{v.Latest}
	}
	return v.Received
}

// sentMarks returns the marks of a label. Most have one value, from which its mark follows.
func sentMarks(s *pb.Case, v *pb.Verdict) []*pb.Mark {
	if len(v.Received) > 0 || v.Applied == nil || !*v.Applied && !wasStopped(s) {
		return v.Marks
	}
	mark := newMark(s, v, wasStopped(s))
	mark.Label.Value = *v.Applied
	return []*pb.Mark{mark}
}

// noteReceived precedes the change of a label's latest value.
func noteReceived(s *pb.Case, v *pb.Verdict, e *pb.Label) {
	if v.Latest == nil || e.Origin == 0 && len(v.Received) == 0 || indexOfLabel(receivedBy(v), e) >= 0 {
		return
	}
	v.Marks = sentMarks(s, v)
	v.Received = append(receivedBy(v), e)
	limit := maxReceived
	if slices.ContainsFunc(v.Received, func(l *pb.Label) bool { return l.Amounts != pb.Amounts_AMOUNTS_UNSPECIFIED }) {
		limit = maxAmounts
	}
	if len(v.Received) > limit {
		oldest := 0
		if sameLabel(v.Received[0], v.Latest) {
			oldest = 1
		}
		v.LostAmount = v.LostAmount || v.Received[oldest].Amounts == pb.Amounts_AMOUNTS_ADDED
		v.Received = slices.Delete(v.Received, oldest, oldest+1)
	}
}

func noteMark(v *pb.Verdict, mark *pb.Mark) {
	if len(v.Received) == 0 {
		return
	}
	v.Marks = slices.DeleteFunc(v.Marks, func(m *pb.Mark) bool { return m.Label.Since != v.Since })
	v.Marks = append(v.Marks, mark)
	if len(v.Marks) > maxReceived {
		v.Marks = slices.Delete(v.Marks, 1, 3) // consecutive marks cancel each other
	}
}

// unapply takes a label out of the entities and the tally.
func unapply(t *grains.Turn, s *pb.Case, v *pb.Verdict) {
	for _, mark := range slices.Backward(sentMarks(s, v)) {
		mark.Retracted = true
		routeMark(t, s, v, mark)
	}
	if v.Applied != nil {
		countLabel(t, s.Opened, v, nil)
	}
	v.Applied, v.Marks, v.Waiting = nil, nil, nil
}

// withdrawExample tells the trainer, if the event was decided.
func withdrawExample(t *grains.Turn, s *pb.Case, v *pb.Verdict, message func(Evidence) *pb.Withdraw) {
	if subject := subjectOf(s, v); subject.Judgment != nil && !v.Fact {
		t.Send(LearnerKind+"/"+labelKey(t.Key(), v.Label), message(evidenceOf(exampleKey(t.Key(), v.Item), subject)))
	}
}

// retractCase keeps the event for explanations. Its labels wait for the next event with the id.
func retractCase(t *grains.Turn, s *pb.Case, e *pb.RetractCase) error {
	removeReview(t, e.Review)
	sender, _ := t.Sender()
	if isEvent(s.Successor, sender.Key, e.Arrived) {
		dropSuccessor(t, s)
	}
	return retractOpened(t, s, sender.Key, e.Arrived)
}

func retractOpened(t *grains.Turn, s *pb.Case, owner string, arrived int64) error {
	if !isEvent(s.Opened, owner, arrived) || s.Retracted != 0 {
		dropUnused(t, s)
		return nil
	}
	for _, v := range s.Verdicts {
		if v.Sampled || v.Applied != nil {
			withdrawExample(t, s, v, Evidence.Retracted)
		}
		unapply(t, s, v)
		if !v.Open { // the labels of a retracted event are no mismatches
			countMismatch(t, v.Label, -1)
		}
		v.Open, v.Sampled = false, false
		adjust(t, s, v)
		dropRowLabel(s, v)
	}
	cancelFetch(t, s)
	s.Retracted, s.Flag = t.Now().UnixMicro(), nil
	dropUnused(t, s)
	if s.Successor == nil {
		return nil
	}
	p := &pb.Preselection{}
	for _, l := range s.Successor.Labels {
		p.Weights = append(p.Weights, l.Weight)
	}
	err := open(t, s, s.Successor, p)
	dropSuccessor(t, s)
	return err
}

// isEvent accepts nil.
func isEvent(e *pb.Open, owner string, arrived int64) bool {
	return e != nil && e.Owner == owner && e.Arrived == arrived
}

// openOrKeep also keeps an event that repeats the id, such as a corrected row that precedes the undo of the wrong one.
func openOrKeep(t *grains.Turn, s *pb.Case, e *pb.Open, p *pb.Preselection) error {
	repeats := s.Repeats
	err := open(t, s, e, p)
	if s.Repeats > repeats {
		for i, l := range e.Labels {
			l.Weight = p.Weights[i]
		}
		s.Successor, e.CopyOf = e, 0 // retention would not preserve its record
	}
	return err
}

func dropSuccessor(t *grains.Turn, s *pb.Case) {
	s.Successor, s.SuccessorFlag = nil, nil
	s.Repeats--
	countMismatch(t, 0, -1)
}

// vacate drops a retracted event, so that its labels wait for the next one.
func vacate(t *grains.Turn, s *pb.Case) {
	s.Opened, s.Retracted = nil, 0
	for _, v := range s.Verdicts {
		countMismatch(t, v.Label, 1)
	}
}

// dropUnused deletes the verdicts that have neither an event nor a value, and a case that has nothing left.
func dropUnused(t *grains.Turn, s *pb.Case) {
	s.Verdicts = slices.DeleteFunc(s.Verdicts, func(v *pb.Verdict) bool { return !v.Open && v.Latest == nil })
	if s.Opened == nil && s.Remnant == nil && len(s.Verdicts) == 0 && !usesAliases(s) {
		t.Delete()
	}
}

func retractLabel(t *grains.Turn, s *pb.Case, e *pb.RetractLabel) error {
	v := verdictOf(s, e.Label.Id, e.Label.Item)
	if i := indexOfLabel(receivedBy(v), e.Label); i >= 0 {
		was := v.Latest
		replaceReceived(t, s, v, slices.Delete(slices.Clone(receivedBy(v)), i, i+1))
		countAmount(t, s, v)
		if sameLabel(was, e.Label) {
			announceRestored(t, s, v, was)
		}
	}
	forgetRowLabel(t, s, v, e.Label)
	dropUnused(t, s)
	return nil
}

// replaceReceived leaves a label as if it had only ever had some of its values.
func replaceReceived(t *grains.Turn, s *pb.Case, v *pb.Verdict, remaining []*pb.Label) {
	changes := eval.Changes(remaining, s.Opened.GetArrived())
	differs := !slices.Equal(changes, eval.Changes(receivedBy(v), s.Opened.GetArrived()))
	if differs {
		if v.Applied != nil {
			withdrawExample(t, s, v, Evidence.LabelRetracted)
		}
		unapply(t, s, v)
		for _, change := range changes {
			v.Latest = change
			applyLabel(t, s, v)
		}
	}
	setReceived(v, remaining)
	if !v.Open && v.Latest == nil && s.Retracted == 0 {
		countMismatch(t, v.Label, -1)
	}
}

func setReceived(v *pb.Verdict, labels []*pb.Label) {
	v.Received, v.Latest = labels, nil
	for _, l := range labels {
		if plan.Replaces(l, v.Latest) {
			v.Latest = l
		}
	}
}

// announceRestored updates the stream and the review after the latest value of a label was retracted.
func announceRestored(t *grains.Turn, s *pb.Case, v *pb.Verdict, retracted *pb.Label) {
	if retracted.Publish && v.Latest != nil {
		publishLabel(t, v.Latest)
	}
	if !resolves(s.Flag, retracted) {
		return
	}
	grain, resolved := review.Grain(s.Flag.Review), false
	for _, other := range s.Verdicts {
		if l := other.Latest; resolves(s.Flag, l) {
			t.Send(grain, &pb.MarkReview{Fraud: l.Value, Time: l.Time, Replaces: retracted.Time})
			resolved = true
		}
	}
	if !resolved { // only a new grain is an open review
		event := proto.CloneOf(s.Opened)
		event.Flag = s.Flag
		t.Send(grain, &pb.RemoveReview{})
		t.Send(grain, &pb.OpenReview{Event: event})
	}
}
