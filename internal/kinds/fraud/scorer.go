package fraud

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/window"
	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
	monitorv1 "github.com/granary-dev/granary/proto/granary/monitor/v1"
)

// maxSampled is above one scorer's share of the trainer's charges.
const maxSampled = 1024

// minImportance bounds the weight of a charge that the model is sure of.
const minImportance = 0.02

var scorer = grains.Kind[*fraudv1.Scorer]{
	Name:          ScorerKind,
	Version:       1,
	Doc:           "helper: applies the fraud model and policy to transactions",
	SnapshotEvery: 1024,
	Handlers: grains.Handlers[*fraudv1.Scorer]{
		OnSent(score), OnSent(forwardLabel), OnSent(adoptModel), OnSent(adoptPolicy), grains.Query(explain),
	},
}

func score(t *grains.Turn, s *fraudv1.Scorer, e *fraudv1.Score) error {
	v := judge(s, e)
	if e.Token != "" {
		if v.outcome != approve {
			t.Send("merchant/"+e.Merchant, &merchantv1.Refused{})
		}
		t.Answer(e.Token, v.explain(s, e).Decision)
		return nil
	}
	if v.outcome != approve {
		d := v.explain(s, e).Decision
		t.Send("account/"+e.Account, &accountv1.Suspected{Alert: &accountv1.Alert{
			TransactionId: e.TransactionId, Account: e.Account, Merchant: e.Merchant,
			AmountCents: e.AmountCents, Currency: e.Currency, ChargedAtMicros: t.EventTime().UnixMicro(),
			Score: d.Score, Reasons: d.Reasons, Decision: d,
		}})
	}
	sampleCharge(t, s, e, v.probability)
	return nil
}

// sampleCharge prefers the charges that the model is least sure of, because their labels teach it most.
func sampleCharge(t *grains.Turn, s *fraudv1.Scorer, e *fraudv1.Score, p float64) {
	if s.Charges == nil {
		s.Charges = &fraudv1.Sampler{}
	}
	id, at := ExampleID(e.Account, e.TransactionId), t.EventTime().UnixMicro()
	weight := sample(s.Charges, maxCharges, id, at, max(minImportance, math.Sqrt(p*(1-p))))
	if weight == 0 {
		return
	}
	s.Sampled = window.Put(s.Sampled, len(s.Sampled), id, maxSampled)
	features := feature.Of(e.Features)
	inputs := features.Pack(nil, feature.FirstInput, feature.Count)
	t.Send(TrainerGrain, &fraudv1.Example{Id: id, AtMicros: at, Features: inputs, Weight: weight})
}

// forwardLabel passes on the labels that concern the trainer's samples.
func forwardLabel(t *grains.Turn, s *fraudv1.Scorer, e *fraudv1.Example) error {
	out := &fraudv1.Example{Id: e.Id, AtMicros: e.AtMicros, Label: e.Label}
	if e.Label == fraudv1.Label_LABEL_FRAUD {
		s.Frauds = cmp.Or(s.Frauds, &fraudv1.Sampler{})
		out.Features, out.Weight = e.Features, sample(s.Frauds, maxFrauds, e.Id, t.EventTime().UnixMicro(), 1)
		features := feature.Unpack(e.Features)
		if s.Model != nil { // it has not trained on this label yet
			t.Send(MonitorGrain, &monitorv1.Observed{Value: 1 - probability(s.Model, &features)})
		}
	}
	if out.Weight > 0 || e.Label == fraudv1.Label_LABEL_WITHDRAWN || slices.Contains(s.Sampled, e.Id) {
		t.Send(TrainerGrain, out)
	}
	return nil
}

func adoptModel(_ *grains.Turn, s *fraudv1.Scorer, e *fraudv1.Model) error {
	s.Model = e
	return nil
}

// adoptPolicy passes the policy along the scorers, so that the last one's reply confirms that all have it.
func adoptPolicy(t *grains.Turn, s *fraudv1.Scorer, e *fraudv1.PolicyChanged) error {
	s.Policy = e.Active
	if next := slices.Index(scorers[:], t.Grain().String()) + 1; next < len(scorers) {
		t.Send(scorers[next], e)
	} else {
		t.Answer(e.Token, e.Active)
	}
	return nil
}

func explain(_ *grains.View, s *fraudv1.Scorer, q *fraudv1.Explain) (*fraudv1.Explanation, error) {
	if q.Score == nil {
		return nil, grains.Reject("score is missing")
	}
	return judge(s, q.Score).explain(s, q.Score), nil
}
