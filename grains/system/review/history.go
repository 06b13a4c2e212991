package review

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxHistory marks bound the state of a case.
const maxHistory = 100

// IsOpen reports whether a case needs a reviewer.
func IsOpen(s *pb.Review) bool { return s.Mark == nil || s.Contradiction != nil }

// History returns the verdicts, dismissals and labels of a case in order of arrival. Before version 3, a case kept only
// the latest.
func History(s *pb.Review) []*pb.MarkReview {
	if len(s.History) == 0 && s.Mark != nil && !s.Mark.Failed {
		return []*pb.MarkReview{proto.CloneOf(s.Mark)}
	}
	return s.History
}

// Verdicts returns the part of the history that reviewers have given.
func Verdicts(s *pb.Review) (verdicts []*appv1.GivenVerdict) {
	for _, m := range History(s) {
		if m.Reviewer != "" {
			verdicts = append(verdicts, Given(m))
		}
	}
	return verdicts
}

// Given returns a mark as the API shows a verdict.
func Given(m *pb.MarkReview) *appv1.GivenVerdict {
	v := &appv1.GivenVerdict{Verdict: "genuine", Time: timestamppb.New(time.UnixMicro(m.Time)), Reviewer: m.Reviewer,
		ReviewerName: m.ReviewerName, Note: m.Note}
	switch {
	case m.Dismissed:
		v.Verdict = "dismissed"
	case m.Fraud:
		v.Verdict = "fraud"
	}
	return v
}

func isLabel(m *pb.MarkReview) bool { return m.Reviewer == "" }

// remember adds a mark to the history, and reports whether it is new. A verdict's own label is not, nor is a repeat.
func remember(s *pb.Review, m *pb.MarkReview) bool {
	s.History = History(s)
	same := slices.IndexFunc(s.History, func(had *pb.MarkReview) bool {
		return had.Time == m.Time && had.Fraud == m.Fraud && had.Dismissed == m.Dismissed
	})
	if same >= 0 {
		if isLabel(s.History[same]) { // a gateway of release 0.8.0 sends an account's label before its verdict
			s.History[same] = proto.CloneOf(m)
		}
		return false
	}
	if len(s.History) == maxHistory { // labels go first, so that they cannot displace the verdicts
		oldest := max(0, slices.IndexFunc(s.History, isLabel))
		s.History = slices.Delete(s.History, oldest, oldest+1)
	}
	s.History = append(s.History, proto.CloneOf(m))
	return true
}

// revise ends a turn that has changed what a reviewer sees. Two turns may have the same journal time.
func revise(t *grains.Turn, s *pb.Review, before int64) {
	s.Marked = max(t.Now().UnixMicro(), before+1)
}

// markOrContradict is [mark] from version 3 on. It keeps the history, and opens the case again if a label contradicts
// a reviewer and loses only by its time.
func markOrContradict(t *grains.Turn, s *pb.Review, e *pb.MarkReview) error {
	if s.Opened == nil || overturns(e, s.Mark) {
		return mark(t, s, e)
	}
	// Without a history, a label that a backfill repeats may be one that the reviewer has overruled.
	unseen := e.Late || len(s.History) > 0
	isNew := !e.Failed && remember(s, e)
	last, before := s.Mark, s.Marked
	switch {
	case isNew && unseen && contradicts(e, last):
		s.Contradiction = e
		revise(t, s, before)
	case !e.Late:
		if err := mark(t, s, e); err != nil {
			return err
		}
		if s.Mark != last {
			s.Contradiction = nil
			revise(t, s, before)
		}
	}
	if IsOpen(s) && !MayBeOpen(t.Seq()) { // a repeat has no effect, except on the seq
		t.Send(Grain(t.Key()), e)
	}
	return nil
}

func contradicts(label, verdict *pb.MarkReview) bool {
	return HasVerdict(verdict) && !isLabel(verdict) && isLabel(label) && label.Replaces == 0 &&
		label.Fraud != verdict.Fraud && label.Time < verdict.Time
}

// removeOrReopen is [remove] from version 3 on. It opens a case in place if a deletion would lose verdicts. The
// OpenReview that follows is at least its fifth event, after a verdict and the label that has replaced it.
func removeOrReopen(t *grains.Turn, s *pb.Review, e *pb.RemoveReview) error {
	if !e.Reopen || s.Mark.GetReviewer() != "" || len(Verdicts(s)) == 0 {
		return remove(t, s, e)
	}
	s.Mark = nil
	revise(t, s, s.Marked)
	return nil
}
