package reviews

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/read"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

// decision is a decided event of an app, which need not be in the queue.
type decision struct {
	*pb.Case
	app *registry.App
	// queued is the name of its case. It is empty if the decision opened none, or if that has expired.
	queued string
}

func (s Service) findDecision(ctx context.Context, id *appv1.ExplainDecisionRequest) (*decision, error) {
	a, c, err := s.Reads.FindCase(ctx, id)
	if err != nil {
		return nil, err
	}
	if c.Opened.Judgment.GetDecision() == nil {
		return nil, answer.InvalidCode(codes.NotFound, read.UnknownDecision, "decision",
			"the event %q was stored without a decision", excerpt.Of(id.Id))
	}
	d := &decision{Case: c, app: a}
	if c.Flag == nil {
		return d, nil
	}
	r := &pb.Review{}
	err = s.Apps.Grains.Get(ctx, review.Grain(c.Flag.Review), r)
	if r.Opened != nil {
		d.queued = c.Flag.Review
	}
	return d, err
}

// asReview returns what the queue would hold for the decision and its latest label.
func (d *decision) asReview() *pb.Review {
	r := &pb.Review{Opened: &pb.OpenReview{Event: d.Opened}}
	label := casekind.ReviewLabel(d.app.Active.Event(d.Opened.Event.Type))
	for _, v := range d.Verdicts {
		if label != nil && v.Label == label.Id && v.Latest != nil {
			r.Mark, r.Marked = &pb.MarkReview{Fraud: v.Latest.Value, Time: v.Latest.Time}, v.Latest.Arrived
		}
	}
	return r
}

// GetDecision is ReviewService.GetCase for any decision of an app.
func (s Service) GetDecision(ctx context.Context, id *appv1.ExplainDecisionRequest) (*reviewv1.GetCaseResponse, error) {
	d, err := s.findDecision(ctx, id)
	if err != nil {
		return nil, err
	}
	if d.queued != "" {
		return s.Get(ctx, d.queued)
	}
	r := d.asReview()
	c := summarize("", r)
	c.Source = AppPrefix + id.App
	if r.Mark == nil {
		c.State = reviewv1.State_STATE_UNSPECIFIED
	}
	res, err := s.explainEvent(ctx, d.app, c, r.Opened)
	if err != nil {
		return nil, err
	}
	c.Entities = d.entities(res.Keys)
	res.Timeline = timelineOf(d.app, d.Case)
	if d.Retracted != 0 {
		res.Label = ""
	}
	return res, nil
}

// entities returns the owner and then the other keys, each once.
func (d *decision) entities(keys []*reviewv1.Key) (all []*reviewv1.Entity) {
	if name, key := d.app.NameOf(d.Opened.Owner); name != plan.Unowned {
		all = append(all, &reviewv1.Entity{Name: name, Key: key})
	}
	for _, k := range keys {
		if !slices.ContainsFunc(all, func(e *reviewv1.Entity) bool { return e.Name == k.Entity && e.Key == k.Key }) {
			all = append(all, &reviewv1.Entity{Name: k.Entity, Key: k.Key})
		}
	}
	return all
}

// markDecision gives the verdict to the decision's case. Without one, it only sends the label.
func (s Service) markDecision(ctx context.Context, req *reviewv1.MarkCaseRequest, reviewer Reviewer) (int64, error) {
	d, err := s.findDecision(ctx, req.Decision)
	switch {
	case err != nil:
		return 0, err
	case d.queued != "":
		return s.markQueued(ctx, d.queued, req, reviewer)
	}
	if err := d.checkUnqueued(req); err != nil {
		return 0, err
	}
	r := d.asReview()
	m := s.newMark(r, req, reviewer)
	if !isStale(req, r) {
		r, err = s.labelDecision(ctx, d, req, m)
	}
	switch {
	case err != nil:
		return 0, err
	case req.SeenRevision != nil && (r.Mark == nil || r.Mark.Fraud != m.Fraud): // a label has no reviewer to compare
		return 0, errChanged(r)
	}
	return r.Marked, nil
}

func (d *decision) checkUnqueued(req *reviewv1.MarkCaseRequest) error {
	switch {
	case dismisses(req):
		return answer.InvalidCode(codes.FailedPrecondition, NotMarkable, "decision",
			"is not in the review queue, so it has no case to dismiss")
	case d.Retracted != 0: // the label would apply to the next event with the id
		return answer.InvalidCode(codes.FailedPrecondition, NotMarkable, "decision", "its event was retracted")
	case labelOf(d.app, d.asReview().Opened) == "":
		return answer.InvalidCode(codes.FailedPrecondition, NotMarkable, "decision",
			"is not in the review queue, and the app has no label to send; add labels: {fraud: {of: %s}}", d.Opened.Event.Type)
	case req.Note != "":
		return answer.Invalid(InvalidNote, "note", "cannot be stored, because the decision is not in the review queue")
	}
	return nil
}

// labelDecision sends the label of a mark, and returns the decision afterwards. The marks of one revision share an
// event id, so the label's owner stores only the first.
func (s Service) labelDecision(ctx context.Context, d *decision, req *reviewv1.MarkCaseRequest, m *pb.MarkReview,
) (*pb.Review, error) {
	r := d.asReview()
	send := &appv1.SendEventsRequest{App: req.Decision.App, Event: spec.LabelEvent(labelOf(d.app, r.Opened)),
		Events: []string{labelJSON(r.Opened, m)}, WaitAll: true}
	if req.SeenRevision != nil {
		send.BatchId, send.ListConflicts = fmt.Sprintf("verdict/%d/%d", d.Opened.Arrived, r.Marked), true
	}
	for {
		res, err := s.Ingest.Send(ctx, send)
		if err == nil && res.Accepted == 0 { // the other mark may still be on its way to the case
			err = s.Barrier.AwaitAll(ctx)
		}
		if err == nil {
			d, err = s.findDecision(ctx, req.Decision)
		}
		if err != nil {
			return nil, err
		}
		if after := d.asReview(); res.Accepted > 0 || after.Marked != r.Marked {
			return after, nil
		}
		send.BatchId = "" // the other mark no longer counts, as after an edit of the label
	}
}
