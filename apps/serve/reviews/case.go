package reviews

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/read"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/system/review"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

const (
	// accountLabel names the label and the model of the built-in fraud kinds.
	accountLabel  = "fraud"
	accountAmount = "amount_cents"
)

func timestamp(micros int64) *timestamppb.Timestamp { return timestamppb.New(time.UnixMicro(micros)) }

func stateOf(m *pb.MarkReview) reviewv1.State {
	switch {
	case m == nil:
		return reviewv1.State_STATE_OPEN
	case m.Failed:
		return reviewv1.State_STATE_FAILED
	case m.Dismissed:
		return reviewv1.State_STATE_DISMISSED
	case m.Fraud:
		return reviewv1.State_STATE_FRAUD
	}
	return reviewv1.State_STATE_GENUINE
}

func summarize(name string, r *pb.Review) *reviewv1.Case {
	c := &reviewv1.Case{Name: name, Source: SourceOf(name), State: stateOf(r.Mark), Revision: r.Marked}
	if label := r.Contradiction; label != nil {
		c.State = reviewv1.State_STATE_OPEN
		c.Contradiction = &reviewv1.Contradiction{Verdict: review.Given(r.Mark), LabelTime: timestamp(label.Time)}
	} else if r.Mark != nil {
		c.Reviewer, c.MarkTime = r.Mark.Reviewer, timestamp(r.Marked)
		c.ReviewerName, c.Note = r.Mark.ReviewerName, r.Mark.Note
	}
	if p := r.Opened.Payment; p != nil {
		if c.Event = "Authorize"; r.Opened.Charged {
			c.Event = "Charged"
		}
		c.Id, c.Time, c.AmountCents, c.Currency = p.TransactionId, timestamp(p.AtMicros), &p.AmountCents, p.Currency
		c.Amount, c.AmountField = new(float64(p.AmountCents)), accountAmount
		c.Score = new(p.Decision.GetProbability())
		c.Outcome, c.Rule = review.Verdict(p.Decision)
		c.Entities = []*reviewv1.Entity{{Name: "account", Key: p.Account}, {Name: "merchant", Key: p.Merchant}}
		return c
	}
	e := r.Opened.Event
	d := e.Judgment.Decision
	c.Event, c.Id, c.Time, c.Outcome, c.Rule = e.Event.Type, d.Id, timestamp(e.Time), d.Outcome, d.Rule
	c.Score, c.Points = liveScore(d), d.Points
	return c
}

func addEntities(c *reviewv1.Case, a *plan.App, o *pb.Open) {
	for _, grainKey := range o.Flag.Entities {
		entity, key := a.NameOf(grainKey)
		c.Entities = append(c.Entities, &reviewv1.Entity{Name: entity, Key: key})
	}
}

// Get is ReviewService.GetCase.
func (s Service) Get(ctx context.Context, name string) (*reviewv1.GetCaseResponse, error) {
	r, err := s.read(ctx, name)
	if err != nil {
		return nil, err
	}
	res := &reviewv1.GetCaseResponse{Case: summarize(name, r), Verdicts: review.Verdicts(r)}
	if r.Opened.Payment != nil {
		explainPayment(res, r.Opened)
		res.Timeline = paymentTimeline(r)
		return res, nil
	}
	a, err := s.Apps.LoadFresh(ctx, strings.TrimPrefix(res.Case.Source, AppPrefix))
	if err != nil {
		return nil, err
	}
	addEntities(res.Case, a.App, r.Opened.Event)
	res, err = s.explainEvent(ctx, a, res.Case, r.Opened)
	if err != nil {
		return nil, err
	}
	res.Verdicts = review.Verdicts(r)
	res.Timeline, err = s.readTimeline(ctx, a, res.Case)
	return res, err
}

// paymentTimeline returns the labels that have reached an account's case, other than those of its verdicts.
func paymentTimeline(r *pb.Review) (labels []*appv1.GivenLabel) {
	for _, m := range review.History(r) {
		if m.Reviewer == "" {
			labels = append(labels, &appv1.GivenLabel{Name: accountLabel, Value: m.Fraud, Time: timestamp(m.Time)})
		}
	}
	slices.SortStableFunc(labels, func(a, b *appv1.GivenLabel) int { return a.Time.AsTime().Compare(b.Time.AsTime()) })
	return labels
}

// readTimeline returns none for an event that has repeated an id, because the labels are those of the first.
func (s Service) readTimeline(ctx context.Context, a *registry.App, c *reviewv1.Case) ([]*appv1.GivenLabel, error) {
	labelled := &pb.Case{}
	err := s.Apps.Grains.Get(ctx, app.CaseGrain(plan.CaseKey(a.Active.Spec.App, c.Event, c.Id)), labelled)
	if err != nil || labelled.Flag.GetReview() != c.Name {
		return nil, err
	}
	return timelineOf(a, labelled), nil
}

// timelineOf converts a provider's minor units to those of ISO 4217, as in the case's amount.
func timelineOf(a *registry.App, c *pb.Case) []*appv1.GivenLabel {
	timeline := read.Timeline(a, c)
	event := a.Active.Event(c.Opened.GetEvent().GetType())
	if event == nil {
		return timeline
	}
	currency, _ := event.FieldAmount().Currency(event.Read(c.Opened.Event.Json))
	for _, change := range timeline {
		sources := spec.Find(a.Active.Spec.Labels, change.Name).GetSources()
		i := slices.IndexFunc(sources, func(s *appv1.LabelSource) bool { return s.Amount != "" })
		if i >= 0 && change.Amount != nil {
			provider := spec.ProviderOf(a.Active.Spec, sources[i].Event, sources[i].Amount)
			change.Amount = new(provider.ToISO(*change.Amount, currency))
		}
	}
	return timeline
}

func (s Service) explainEvent(ctx context.Context, a *registry.App, c *reviewv1.Case, o *pb.OpenReview,
) (*reviewv1.GetCaseResponse, error) {
	addColumns(c, a.App, o.Event)
	explained, err := s.Reads.ExplainCase(ctx, a, &pb.Case{Opened: o.Event})
	if err != nil {
		return nil, err
	}
	res := &reviewv1.GetCaseResponse{Case: c, Json: explained.Json, Decision: explained.Decision, Label: labelOf(a, o),
		Keys: keysOf(a.App, o.Event)}
	if rule := spec.Find(explained.Rules, res.Case.Rule); rule != nil {
		res.Reasons = []string{rule.When}
	}
	return res, nil
}

// explainPayment gives an account's decision the form of an app's.
func explainPayment(res *reviewv1.GetCaseResponse, o *pb.OpenReview) {
	p, c := o.Payment, res.Case
	res.Json, res.Label = toJSON(struct {
		ID       string `json:"transactionId"`
		Merchant string `json:"merchant"`
		Amount   int64  `json:"amountCents"`
		Currency string `json:"currency,omitempty"`
	}{p.TransactionId, p.Merchant, p.AmountCents, p.Currency}), accountLabel
	from := p.GetDecision()
	d := &appv1.Decision{Id: c.Id, Outcome: c.Outcome, Rule: c.Rule, Version: uint32(from.GetPolicyVersion()),
		Unavailable: from.GetUnavailable(), Row: &appv1.FeatureRow{},
		Scores: []*appv1.Score{{Model: accountLabel, Value: new(from.GetProbability()), Training: from.GetModelVersion()}}}
	for _, f := range from.GetContributions() {
		d.Contributions = append(d.Contributions, &appv1.Contribution{Model: accountLabel, Feature: f.Feature,
			Value: plan.ToProto(f.Value), Effect: float32(f.LogOdds)})
	}
	var values []float64
	d.Features, values = review.PaymentFeatures(o)
	for _, value := range values {
		d.Row.Values = append(d.Row.Values, plan.ToProto(value))
	}
	for _, r := range from.GetReasons() {
		if r != accountv1.Reason_REASON_RULE && r != accountv1.Reason_REASON_MODEL {
			words := strings.ReplaceAll(strings.TrimPrefix(r.String(), "REASON_"), "_", " ")
			res.Reasons = append(res.Reasons, strings.ToLower(words))
		}
	}
	res.Decision = d
}

func toJSON(value any) string {
	text, _ := json.Marshal(value) // only strings, integers and bools
	return string(text)
}
