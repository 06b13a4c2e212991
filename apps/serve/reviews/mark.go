package reviews

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/excerpt"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

const (
	// MaxNote is the number of characters that a note may have.
	MaxNote = 2000
	// markAttempts bounds how often a verdict starts over because another one has overtaken it.
	markAttempts = 8
	// labelTimeout bounds how long a stored verdict waits for its label to reach the account.
	labelTimeout = 2 * time.Second
)

// Reviewer is the caller that gives a verdict. Only the principal identifies it.
type Reviewer struct{ Principal, Name string }

// Mark is ReviewService.MarkCase. It returns the new revision of the case.
func (s Service) Mark(ctx context.Context, req *reviewv1.MarkCaseRequest, reviewer Reviewer) (int64, error) {
	switch length := utf8.RuneCountInString(req.Note); {
	case req.State != reviewv1.State_STATE_FRAUD && req.State != reviewv1.State_STATE_GENUINE && !dismisses(req):
		return 0, answer.Invalid(InvalidState, "state", "must be STATE_FRAUD, STATE_GENUINE or STATE_DISMISSED")
	case length > MaxNote:
		return 0, answer.Invalid(InvalidNote, "note", "has %d characters; at most %d are allowed", length, MaxNote)
	}
	if req.Decision != nil {
		return s.markDecision(ctx, req, reviewer)
	}
	return s.markQueued(ctx, req.Name, req, reviewer)
}

func dismisses(req *reviewv1.MarkCaseRequest) bool {
	return req.State == reviewv1.State_STATE_DISMISSED
}

func (s Service) markQueued(ctx context.Context, name string, req *reviewv1.MarkCaseRequest, reviewer Reviewer,
) (revision int64, err error) {
	for range markAttempts {
		revision, err = s.markOnce(ctx, name, req, reviewer)
		if err == nil || answer.Of(err).Reason != answer.Rejected {
			break
		}
	}
	return revision, err
}

// newMark returns a mark that follows the event and its last label, whose times may be ahead of the clock.
func (s Service) newMark(r *pb.Review, req *reviewv1.MarkCaseRequest, reviewer Reviewer) *pb.MarkReview {
	return &pb.MarkReview{Fraud: req.State == reviewv1.State_STATE_FRAUD, Dismissed: dismisses(req), Note: req.Note,
		Reviewer: reviewer.Principal, ReviewerName: reviewer.Name,
		Time: max(s.Apps.Now().UnixMicro(), r.Opened.Payment.GetAtMicros(), r.Mark.GetTime()+1)}
}

func (s Service) markOnce(ctx context.Context, name string, req *reviewv1.MarkCaseRequest, reviewer Reviewer,
) (revision int64, _ error) {
	r, err := s.read(ctx, name)
	if err != nil {
		return 0, err
	}
	m := s.newMark(r, req, reviewer)
	if err := checkMark(r, m, req); err != nil {
		return 0, err
	}
	verdict := &pb.ResolveReview{Mark: m}
	if r.Opened.Payment == nil && !m.Dismissed {
		err = s.addLabel(ctx, name, r.Opened, verdict)
	}
	if err == nil {
		err = s.give(ctx, name, r.Opened, &pb.GiveVerdict{Verdict: verdict, Seen: req.SeenRevision})
	}
	if err != nil {
		return 0, err
	}
	// The caller has not seen a change that has followed its mark, so it then keeps the earlier revision.
	if after, err := s.read(ctx, name); err == nil && review.Repeats(m, after) {
		return after.Marked, nil
	}
	return r.Marked, nil
}

// checkMark explains what the case's turn would reject.
func checkMark(r *pb.Review, m *pb.MarkReview, req *reviewv1.MarkCaseRequest) error {
	switch {
	case isStale(req, r) && !review.Repeats(m, r):
		return errChanged(r)
	case m.Dismissed && review.HasVerdict(r.Mark):
		return answer.InvalidCode(codes.FailedPrecondition, NotMarkable, "state",
			"the case is already marked as fraud or genuine, which a dismissal cannot take back")
	case m.Dismissed && r.Mark.GetFailed():
		return answer.InvalidCode(codes.FailedPrecondition, NotMarkable, "state",
			"the case is already closed because its payment has failed, so it needs no dismissal")
	}
	return nil
}

func isStale(req *reviewv1.MarkCaseRequest, r *pb.Review) bool {
	return req.SeenRevision != nil && *req.SeenRevision != r.Marked
}

func errChanged(r *pb.Review) error {
	change := "it is open again"
	if m := r.Mark; r.Contradiction != nil {
		change += ", because a label contradicts its verdict"
	} else if m.GetFailed() {
		change = "its payment has failed"
	} else if m != nil {
		change = cmp.Or(m.ReviewerName, m.Reviewer, "a label") + " has marked it as " + review.Given(m).Verdict
		if m.Note != "" {
			change += fmt.Sprintf(" with the note %q", excerpt.Of(m.Note))
		}
	}
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: CaseChanged,
		Message: "the case has changed: " + change + "; get it again, and mark it with its new revision"}
}

func (s Service) give(ctx context.Context, name string, o *pb.OpenReview, e *pb.GiveVerdict) error {
	c, m := s.Apps.Grains, e.Verdict.Mark
	err := s.commit(ctx, e, m.Time, review.Grain(name))
	if err == nil && o.Payment != nil && !m.Dismissed {
		// The caller may read the account next. If its shard is unavailable, the label follows later.
		ctx, cancel := context.WithTimeout(ctx, labelTimeout)
		defer cancel()
		_ = s.Barrier.AwaitShards(ctx, c.Table().Shard("", review.KindName, name))
	}
	return err
}

// labelOf returns the name of the label that a mark sends, or "".
func labelOf(a *registry.App, o *pb.OpenReview) string {
	if label := casekind.ReviewLabel(a.Active.Event(o.Event.Event.Type)); label != nil && !o.Repeat {
		return label.Name
	}
	return ""
}

func labelJSON(o *pb.OpenReview, m *pb.MarkReview) string {
	return toJSON(map[string]any{spec.LabelIDField: o.Event.Judgment.Decision.Id, spec.LabelValueField: m.Fraud,
		spec.LabelTimeField: time.UnixMicro(m.Time).UTC().Format(time.RFC3339Nano)})
}

// addLabel adds the event that gives a verdict's label, if the app has one.
func (s Service) addLabel(ctx context.Context, name string, o *pb.OpenReview, verdict *pb.ResolveReview) error {
	a, err := s.Apps.LoadFresh(ctx, strings.TrimPrefix(SourceOf(name), AppPrefix))
	if err != nil {
		return err
	}
	verdict.Label = labelOf(a, o)
	if verdict.Label != "" {
		event := a.Active.Event(spec.LabelEvent(verdict.Label))
		json := labelJSON(o, verdict.Mark)
		verdict.Event = &pb.Event{Type: event.Name, Json: json, Verdict: true}
		verdict.Owner = app.EntityGrain(event.OwnerKey(event.Read(json), xxhash.Sum64String(name)))
	}
	return nil
}
