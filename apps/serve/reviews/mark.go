package reviews

import (
	"context"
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
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

const (
	// MaxNote is the number of characters that a note may have.
	MaxNote = 2000
	// markAttempts bounds how often a verdict starts over because another one has overtaken it.
	markAttempts = 8
)

// Reviewer is the caller that gives a verdict. Only the principal identifies it.
type Reviewer struct{ Principal, Name string }

// Mark is ReviewService.MarkCase.
func (s Service) Mark(ctx context.Context, req *reviewv1.MarkCaseRequest, reviewer Reviewer) error {
	switch length := utf8.RuneCountInString(req.Note); {
	case req.State != reviewv1.State_STATE_FRAUD && req.State != reviewv1.State_STATE_GENUINE && !dismisses(req):
		return answer.Invalid(InvalidState, "state", "must be STATE_FRAUD, STATE_GENUINE or STATE_DISMISSED")
	case length > MaxNote:
		return answer.Invalid(InvalidNote, "note", "has %d characters; at most %d are allowed", length, MaxNote)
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
) (err error) {
	for range markAttempts {
		err = s.markOnce(ctx, name, req, reviewer)
		if err == nil || answer.Of(err).Reason != answer.Rejected {
			break
		}
	}
	return err
}

// newMark returns a mark that follows the event and its last label, whose times may be ahead of the clock.
func (s Service) newMark(r *pb.Review, req *reviewv1.MarkCaseRequest, reviewer Reviewer) *pb.MarkReview {
	return &pb.MarkReview{Fraud: req.State == reviewv1.State_STATE_FRAUD, Dismissed: dismisses(req), Note: req.Note,
		Reviewer: reviewer.Principal, ReviewerName: reviewer.Name,
		Time: max(s.Apps.Now().UnixMicro(), r.Opened.Payment.GetAtMicros(), r.Mark.GetTime()+1)}
}

func (s Service) markOnce(ctx context.Context, name string, req *reviewv1.MarkCaseRequest, reviewer Reviewer) error {
	r, err := s.read(ctx, name)
	if err != nil {
		return err
	}
	if dismisses(req) && review.HasVerdict(r.Mark) {
		return answer.InvalidCode(codes.FailedPrecondition, NotMarkable, "state",
			"the case is already marked as fraud or genuine, which a dismissal cannot take back")
	}
	if dismisses(req) && r.Mark.GetFailed() {
		return answer.InvalidCode(codes.FailedPrecondition, NotMarkable, "state",
			"the case is already closed because its payment has failed, so it needs no dismissal")
	}
	m := s.newMark(r, req, reviewer)
	if r.Opened.Payment == nil {
		return s.markEvent(ctx, name, r.Opened, m)
	}
	// The label goes first and also resolves the case, so a failure loses only the reviewer's name and note. Both carry
	// one time, so the case agrees with the labels even if two reviewers mark it at once.
	if !m.Dismissed {
		err = s.labelPayment(ctx, r.Opened, m)
	}
	if err != nil {
		return err
	}
	return s.commit(ctx, m, m.Time, review.Grain(name))
}

func (s Service) labelPayment(ctx context.Context, o *pb.OpenReview, m *pb.MarkReview) error {
	// The id alone comes first, because the charge may name another merchant than its Authorize did.
	p, grain := o.Payment, Accounts+"/"+o.Payment.Account
	err := s.commit(ctx, &accountv1.Labelled{TransactionId: p.TransactionId, Fraud: m.Fraud}, m.Time, grain)
	if err != nil && answer.Of(err).Reason == answer.Rejected {
		declined := !o.Charged && p.Decision.GetOutcome() == accountv1.Outcome_OUTCOME_DECLINE
		err = s.commit(ctx, &accountv1.Labelled{TransactionId: p.TransactionId, Fraud: m.Fraud, Merchant: p.Merchant,
			ChargedAtMicros: p.AtMicros, Attempt: declined}, m.Time, grain)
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

func (s Service) markEvent(ctx context.Context, name string, o *pb.OpenReview, m *pb.MarkReview) error {
	a, err := s.Apps.LoadFresh(ctx, strings.TrimPrefix(SourceOf(name), AppPrefix))
	if err != nil {
		return err
	}
	verdict := &pb.ResolveReview{Mark: m}
	if !m.Dismissed {
		verdict.Label = labelOf(a, o)
	}
	if verdict.Label != "" {
		event := a.Active.Event(spec.LabelEvent(verdict.Label))
		json := labelJSON(o, m)
		verdict.Event = &pb.Event{Type: event.Name, Json: json, Verdict: true}
		verdict.Owner = app.EntityGrain(event.OwnerKey(event.Read(json), xxhash.Sum64String(name)))
	}
	return s.commit(ctx, verdict, m.Time, review.Grain(name))
}
