package fraud

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/portable"
	"github.com/granary-dev/granary/internal/kinds/fraud/boost"
	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	"github.com/granary-dev/granary/internal/kinds/fraud/rule"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const (
	approve = accountv1.Outcome_OUTCOME_APPROVE
	review  = accountv1.Outcome_OUTCOME_REVIEW
	decline = accountv1.Outcome_OUTCOME_DECLINE

	maxContributions = 5
	maxLogOdds       = 20 // keeps probabilities from rounding to 0 or 1
)

// verdict is the part of a decision that every charge needs.
type verdict struct {
	probability float64
	outcome     accountv1.Outcome
	reason      accountv1.Reason // the part of the policy that decided, if not the thresholds
	rule        string
}

// probability estimates fraud with a model or, if that is nil, with the starter rules.
func probability(model *fraudv1.Model, v *feature.Vector) float64 {
	logOdds := starterBias
	if model != nil {
		logOdds = boost.LogOdds(model, v[feature.FirstInput:])
	} else {
		for _, s := range signs(v) {
			logOdds += float64(s.points) / pointsPerLogOdds
		}
	}
	return portable.Sigmoid(max(-maxLogOdds, min(maxLogOdds, logOdds)))
}

func judge(s *fraudv1.Scorer, e *fraudv1.Score) verdict {
	v, policy := feature.Of(e.Features), policyOf(s.Policy)
	p := probability(s.Model, &v)
	switch {
	case listed(policy.BlockedAccounts, e.Account), listed(policy.BlockedMerchants, e.Merchant):
		return verdict{p, decline, accountv1.Reason_REASON_BLOCK_LIST, ""}
	case listed(policy.AllowedAccounts, e.Account), listed(policy.AllowedMerchants, e.Merchant):
		return verdict{p, approve, accountv1.Reason_REASON_ALLOW_LIST, ""}
	}
	outcome := approve
	switch {
	case p >= policy.GetDeclineThreshold():
		outcome = decline
	case p >= policy.GetReviewThreshold():
		outcome = review
	}
	input := &rule.Input{Score: e, Probability: p}
	for _, r := range policy.Rules {
		if softens := r.Outcome == review && outcome == decline; !softens && input.Matches(r.When) {
			return verdict{p, r.Outcome, accountv1.Reason_REASON_RULE, r.Name}
		}
	}
	return verdict{probability: p, outcome: outcome}
}

func listed(sorted []string, key string) bool {
	_, found := slices.BinarySearch(sorted, key)
	return found
}

// score keeps the released meaning of the field: approved below 600, and alerts from 700.
func (v verdict) score() uint32 {
	switch v.outcome {
	case approve:
		return uint32(600 * math.Sqrt(v.probability))
	case review:
		return 700 + uint32(150*v.probability)
	default:
		return 850 + uint32(151*v.probability)
	}
}

// explain completes a verdict with its reasons.
func (v verdict) explain(s *fraudv1.Scorer, e *fraudv1.Score) *fraudv1.Explanation {
	features := feature.Of(e.Features)
	d := &accountv1.Decision{
		Outcome: v.outcome, Approved: v.outcome == approve, Probability: v.probability, Score: v.score(), Rule: v.rule,
		MerchantRisk: uint32(features[feature.MerchantRisk]),
		ModelVersion: new(s.Model.GetVersion()), PolicyVersion: s.Policy.GetVersion(),
	}
	d.AccountScore, d.Reasons = Signs(&features)
	if v.reason != accountv1.Reason_REASON_UNSPECIFIED {
		d.Reasons = append(d.Reasons, v.reason)
	}
	if s.Model != nil && v.probability >= policyOf(s.Policy).GetReviewThreshold() {
		d.Reasons = append(d.Reasons, accountv1.Reason_REASON_MODEL)
	}
	all := contributions(s.Model, &features)
	all[feature.Amount].Value = float64(e.AmountCents)
	main := slices.DeleteFunc(slices.Clone(all), func(c *accountv1.Contribution) bool { return c.LogOdds == 0 })
	slices.SortStableFunc(main, func(a, b *accountv1.Contribution) int {
		return cmp.Compare(math.Abs(b.LogOdds), math.Abs(a.LogOdds))
	})
	d.Contributions = main[:min(len(main), maxContributions)]
	return &fraudv1.Explanation{Decision: d, Features: all}
}

func contributions(model *fraudv1.Model, v *feature.Vector) []*accountv1.Contribution {
	var effects [feature.Count]float64
	if model != nil {
		boost.Attribute(model, v[feature.FirstInput:], effects[feature.FirstInput:])
	} else {
		for _, s := range signs(v) {
			effects[s.feature] = float64(s.points) / pointsPerLogOdds
		}
	}
	round := func(x float64) float64 { return math.Round(x*1000) / 1000 }
	all := make([]*accountv1.Contribution, feature.Count)
	for id, f := range feature.All {
		all[id] = &accountv1.Contribution{Feature: f.Name, Value: round(float64(v[id])), LogOdds: round(effects[id])}
	}
	return all
}
