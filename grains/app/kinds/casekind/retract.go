package casekind

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/review"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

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
	labelsOf(t, s).RetractEvent()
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
	labels := labelsOf(t, s)
	v := labels.Verdict(e.Label.Id, e.Label.Item)
	latest := v.Latest
	wasLatest := labels.RetractValue(v, e.Label)
	if wasLatest {
		announceRestored(t, s, v, latest)
	}
	labels.ForgetRowLabel(v, e.Label)
	dropUnused(t, s)
	return nil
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
	if !resolved {
		reopenReview(t, s, &pb.RemoveReview{})
	}
}
