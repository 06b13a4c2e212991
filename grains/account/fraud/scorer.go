package fraud

import (
	"time"

	"github.com/granary-dev/granary/grains"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const (
	// copyAge is the oldest copy of the scorer or a merchant that a decision uses.
	copyAge = time.Second
	// spreadDelay is how long a new policy's reply waits. The margin is the most that two nodes' clocks differ.
	spreadDelay = copyAge + time.Second
)

var scorer = grains.Kind[*fraudv1.Scorer]{
	Name:          ScorerKind,
	Version:       2,
	Doc:           "helper: holds the fraud model and policy, which accounts and merchants read",
	SnapshotEvery: 1024,
	KeptKey:       scorerRef.Key,
	Handlers: grains.Handlers[*fraudv1.Scorer]{
		OnSent(adoptModel), OnSent(adoptSampler), OnSent(adoptPolicy), grains.On(policySpread).AdminOnly(),
		grains.Query(explain).ReadOnly(),
		OnSent(scoreV1), OnSent(forwardLabelV1), // for the pending sends of earlier versions
	},
	Earlier: earlierScorers,
}

func adoptModel(_ *grains.Turn, s *fraudv1.Scorer, e *fraudv1.Model) error {
	s.Model = e
	return nil
}

func adoptSampler(_ *grains.Turn, s *fraudv1.Scorer, e *fraudv1.Sampler) error {
	s.Charges = e
	return nil
}

func adoptPolicy(t *grains.Turn, s *fraudv1.Scorer, e *fraudv1.PolicyChanged) error {
	s.Policy = e.Active
	t.After(spreadDelay, &fraudv1.PolicySpread{Active: e.Active, Token: e.Token})
	return nil
}

func policySpread(t *grains.Turn, _ *fraudv1.Scorer, e *fraudv1.PolicySpread) error {
	if _, _, err := grains.ParseToken(e.Token); err != nil {
		return grains.Reject(err.Error())
	}
	t.Answer(e.Token, e.Active)
	return nil
}

func explain(_ *grains.View, s *fraudv1.Scorer, q *fraudv1.Explain) (*fraudv1.Explanation, error) {
	if q.Score == nil {
		return nil, grains.Reject("score is missing")
	}
	a := assess(s, q.Score)
	attribute(a, s.Model, q.Score)
	return Explanation(q.Score, a), nil
}
