package casekind

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A case keeps the values of every definition of a label, and a new definition may give an event no value at all. A
// backfill therefore tells the case which definitions its review follows.

// ReviewDefinitions returns the flag for the Open of a backfill, or nil. It names labels, but no review.
func ReviewDefinitions(e *plan.Event) *pb.Flag {
	label := ReviewLabel(e)
	if label == nil {
		return nil
	}
	return &pb.Flag{Label: label.Id, LabelName: label.Name, Unless: label.UnlessID, UnlessName: label.Unless}
}

func openAndRedefine(t *grains.Turn, s *pb.Case, e *pb.Open, p *pb.Preselection) error {
	definitions := e.Flag
	if definitions == nil || definitions.Review != "" {
		return openAndCheck(t, s, e, p)
	}
	e.Flag = nil
	err := openAndCheck(t, s, e, p)
	if s.Flag.GetLabelName() == definitions.LabelName && isEvent(s.Opened, e.Owner, e.Arrived) {
		redefineReview(t, s, definitions)
	}
	return err
}

// redefineReview takes back what earlier definitions have told the review. A reviewer's mark stays.
func redefineReview(t *grains.Turn, s *pb.Case, definitions *pb.Flag) {
	f := s.Flag
	f.Label, f.Unless, f.UnlessName = definitions.Label, definitions.Unless, definitions.UnlessName
	current := currentValue(s, f.Label, f.LabelName)
	outdated := func(v *pb.Verdict) bool { return resolves(f, v.Latest) && hides(v.Latest, current) }
	if slices.ContainsFunc(s.Verdicts, outdated) {
		reopenReview(t, s, &pb.RemoveReview{Reopen: true})
	}
	if current != nil {
		markReview(t, f, current)
	}
}

// hides reports whether a review that has one value would not take another, which may be nil.
func hides(had, next *pb.Label) bool { return next == nil || had.Time > next.Time }

// currentValue returns the latest value of a label, or nil. Another definition counts only with the values that have
// arrived since this one was applied, because that edit may have been cancelled.
func currentValue(s *pb.Case, id uint32, name string) (latest *pb.Label) {
	var since int64
	for _, v := range s.Verdicts {
		if v.Label == id {
			since = v.Since
		}
	}
	for _, v := range s.Verdicts {
		l := v.Latest
		if l != nil && (l.Id == id || l.Name == name && l.Arrived >= since) && plan.Replaces(l, latest) {
			latest = l
		}
	}
	return latest
}
