package casekind

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/system/review"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// ReviewLabel returns the label that resolves the reviews of a type of event, or nil.
func ReviewLabel(e *plan.Event) *plan.Label {
	if e == nil {
		return nil
	}
	asked := slices.DeleteFunc(slices.Clone(e.Labels), func(l *plan.Label) bool { return l.Fact })
	if len(asked) == 0 {
		return nil
	}
	return asked[max(0, spec.Index(asked, spec.FraudLabel))]
}

// openReview runs in the case rather than the owner, so that the case's labels and its Close arrive afterwards.
func openReview(t *grains.Turn, s *pb.Case, e *pb.Open) {
	repeat := s.Opened != nil && (s.Opened.Owner != e.Owner || s.Opened.Arrived != e.Arrived)
	t.Send(review.Grain(e.Flag.Review), &pb.OpenReview{Event: e, Repeat: repeat})
	if !repeat {
		s.Flag = e.Flag
		resolveEarly(t, s)
	}
	e.Flag = nil
}

// resolveEarly passes on the labels that preceded their event. No verdict will follow them, so it publishes the latest
// for the client that holds the order.
func resolveEarly(t *grains.Turn, s *pb.Case) {
	var latest *pb.Label
	for _, v := range s.Verdicts {
		if !resolves(s.Flag, v.Latest) {
			continue
		}
		markReview(t, s.Flag, v.Latest)
		if latest == nil || v.Latest.Time >= latest.Time {
			latest = v.Latest
		}
	}
	if latest != nil && s.Flag.Publish {
		publishLabel(t, latest)
	}
}

func resolves(f *pb.Flag, l *pb.Label) bool {
	return f != nil && l != nil && !l.Fact && (f.Label == 0 || f.Label == l.Id || f.LabelName == l.Name)
}

func markReview(t *grains.Turn, f *pb.Flag, l *pb.Label) {
	t.Send(review.Grain(f.Review), &pb.MarkReview{Fraud: l.Value, Time: l.Time})
}

// labelOrLate is [labelOrClaim] from version 6 on. It also passes on a label that loses by its time, which may
// contradict a reviewer. A backfill repeats the labels that preceded the verdict, and those are no news.
func labelOrLate(t *grains.Turn, s *pb.Case, e *pb.Label) error {
	if resolves(s.Flag, e) && !e.Imported && !plan.IsClaim(e) {
		latest := currentValue(s, e.Id, e.Name)
		if !plan.Replaces(e, latest) && e.Value != latest.Value && (e.Publish || e.Arrived > latest.Arrived) {
			t.Send(review.Grain(s.Flag.Review), &pb.MarkReview{Fraud: e.Value, Time: e.Time, Late: true})
		}
	}
	return labelOrClaim(t, s, e)
}

// followFailure closes the review of a payment that has failed, and opens it again if that is corrected.
func followFailure(t *grains.Turn, s *pb.Case) {
	f := s.Flag
	if f.GetUnless() == 0 && !f.GetFailed() {
		return
	}
	failed := currentValue(s, f.Unless, f.UnlessName).GetValue()
	if f.Failed == failed || currentValue(s, f.Label, f.LabelName) != nil {
		return
	}
	if f.Failed {
		reopenReview(t, s, &pb.RemoveReview{Reopen: true})
		return
	}
	f.Failed = true
	t.Send(review.Grain(f.Review), &pb.MarkReview{Failed: true})
}

// reopenReview replaces the review, because only a new grain is an open one.
func reopenReview(t *grains.Turn, s *pb.Case, remove *pb.RemoveReview) {
	s.Flag.Failed = false
	event := proto.CloneOf(s.Opened)
	event.Flag = s.Flag
	t.Send(review.Grain(s.Flag.Review), remove)
	t.Send(review.Grain(s.Flag.Review), &pb.OpenReview{Event: event})
}

func removeReview(t *grains.Turn, key string) {
	if key != "" {
		t.Send(review.Grain(key), &pb.RemoveReview{})
	}
}
