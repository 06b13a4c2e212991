package fraud

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/compute/learn"
	"github.com/granary-dev/granary/grains/compute/learn/boost"
	"github.com/granary-dev/granary/grains/window"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
	monitorv1 "github.com/granary-dev/granary/proto/granary/monitor/v1"
)

// In version 1, one of 16 scorers decided on each transaction and sampled it. This logic replays old journals, so its
// results must not change.
var (
	earlierScorers = []grains.Logic[*fraudv1.Scorer]{{Version: 1, Handlers: grains.Handlers[*fraudv1.Scorer]{
		OnSent(scoreV1), OnSent(forwardLabelV1), OnSent(adoptModel), OnSent(adoptPolicyV1),
	}}}
	earlierTrainers = []grains.Logic[*fraudv1.Trainer]{{Version: 1, Handlers: grains.Handlers[*fraudv1.Trainer]{
		OnSent(addExampleV1), OnSent(learnerV1.SetMaturity), grains.On(learnerV1.TrainDue),
	}}, {Version: 2, Handlers: grains.Handlers[*fraudv1.Trainer]{
		OnSent(offerExampleV2), OnSent(learnerV2.SetMaturity), grains.On(learnerV2.TrainDue),
	}}}
)

// learnerV2 takes the young frauds without the charges beside them, and treats all inputs alike.
var learnerV2 = func() *learn.Learner {
	l := *learner
	l.WeighYoung, l.DeferDrifting = false, false
	return &l
}()

func offerExampleV2(t *grains.Turn, s *fraudv1.Trainer, e *fraudv1.Example) error {
	offerTo(learnerV2, t, s, e)
	return nil
}

const maxSampledV1 = 1024

var scorers = func() (names [16]string) {
	for i := range names {
		names[i] = ScorerKind + "/" + strconv.Itoa(i)
	}
	return names
}()

// ScorerOf returns the scorer to which version 2 of the merchant kind sends the transactions of an account.
func ScorerOf(account string) string {
	return scorers[xxhash.Sum64String(account)%uint64(len(scorers))]
}

var learnerV1 = &learn.Learner{
	MaxExamples: 10240, MaxPositives: 4096, MinPositives: 30, MinNegatives: 200,
	Trees: boost.Params{Trees: 40, Depth: 4, LearningRate: 0.25, L2: 5, MinGain: 10, MinRows: 10, InputShare: 1},
	Train: func(t learn.Turn, _ *fraudv1.Trainer, fit learn.Fit) {
		model := fit(func(features []byte) []float32 { return unpack(features)[feature.Amount:feature.CountV1] })
		for _, name := range scorers {
			t.Send(name, model)
		}
	},
}

func addExampleV1(t *grains.Turn, s *fraudv1.Trainer, e *fraudv1.Example) error {
	learnerV1.Add(t, s, e)
	return nil
}

func scoreV1(t *grains.Turn, s *fraudv1.Scorer, e *fraudv1.Score) error {
	a := assess(s, e)
	if e.Token != "" || a.Outcome != approve {
		attribute(a, s.Model, e)
	}
	if e.Token != "" {
		if a.Outcome != approve {
			t.Send("merchant/"+e.Merchant, &merchantv1.Refused{})
		}
		t.Answer(e.Token, Decision(e, a))
		return nil
	}
	if a.Outcome != approve {
		alert(t, e, a, nil)
	}

	s.Charges = cmp.Or(s.Charges, &fraudv1.Sampler{})
	id, at := ExampleID(e.Account, e.TransactionId), t.EventTime().UnixMicro()
	weight := learn.Sample(s.Charges, learnerV1.MaxExamples/len(scorers), id, at, learn.Importance(a.Probability), 1)
	if weight > 0 {
		s.Sampled = window.Put(s.Sampled, len(s.Sampled), id, maxSampledV1)
		features := feature.Of(e.Features)
		inputs := features.Pack(nil, feature.ExampleV1)
		t.Send(TrainerGrain, &fraudv1.Example{Id: id, AtMicros: at, Features: inputs, Weight: weight})
	}
	return nil
}

// forwardLabelV1 passes on the labels that concern the trainer's samples.
func forwardLabelV1(t *grains.Turn, s *fraudv1.Scorer, e *fraudv1.Example) error {
	out := &fraudv1.Example{Id: e.Id, AtMicros: e.AtMicros, Label: e.Label}
	if e.Label == fraudv1.Label_LABEL_FRAUD {
		s.Frauds, out.Features = cmp.Or(s.Frauds, &fraudv1.Sampler{}), e.Features
		out.Weight = learn.Sample(s.Frauds, learnerV1.MaxPositives/len(scorers), e.Id, t.EventTime().UnixMicro(), 1, 1)
		if s.Model != nil { // it has not trained on this label yet
			t.Send(MonitorGrain, &monitorv1.Observed{Value: 1 - predict(s.Model, unpack(e.Features))})
		}
	}
	if out.Weight > 0 || e.Label == fraudv1.Label_LABEL_WITHDRAWN || slices.Contains(s.Sampled, e.Id) {
		t.Send(TrainerGrain, out)
	}
	return nil
}

// adoptPolicyV1 passes the policy along the scorers, so that the last one's reply confirms that all have it.
func adoptPolicyV1(t *grains.Turn, s *fraudv1.Scorer, e *fraudv1.PolicyChanged) error {
	s.Policy = e.Active
	if next := slices.Index(scorers[:], t.Grain().String()) + 1; next < len(scorers) {
		t.Send(scorers[next], e)
	} else {
		t.Answer(e.Token, e.Active)
	}
	return nil
}
