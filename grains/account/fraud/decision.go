package fraud

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/compute/learn/boost"
	"github.com/granary-dev/granary/grains/portable"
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

// assess decides on a transaction with a scorer's model and policy.
func assess(s *fraudv1.Scorer, tx *fraudv1.Score) *fraudv1.Assessment {
	a := &fraudv1.Assessment{ModelVersion: s.Model.GetVersion(), PolicyVersion: s.Policy.GetVersion()}
	if v := feature.Of(tx.Features); s.Model != nil {
		a.Probability = predict(s.Model, &v)
	} else {
		a.Probability = probabilityOf(starterLogOdds(&v, tx.FeatureVersion))
	}
	Apply(policyOf(s.Policy), tx, a)
	return a
}

func predict(model *fraudv1.Model, v *feature.Vector) float64 {
	return probabilityOf(boost.LogOdds(model, v[firstInput(model):]))
}

func probabilityOf(logOdds float64) float64 {
	return portable.Sigmoid(max(-maxLogOdds, min(maxLogOdds, logOdds)))
}

func firstInput(model *fraudv1.Model) feature.ID {
	if model.FeatureVersion < feature.Version {
		return feature.Amount
	}
	return 0
}

// Apply sets the outcome of an assessment, and its reasons, from its probability and a complete policy.
func Apply(policy *fraudv1.Policy, tx *fraudv1.Score, a *fraudv1.Assessment) {
	p := a.Probability
	a.Outcome, a.Reason, a.Rule = approve, accountv1.Reason_REASON_UNSPECIFIED, ""
	a.ModelSuspects = a.ModelVersion > 0 && p >= policy.GetReviewThreshold()
	switch {
	case listed(policy.BlockedAccounts, tx.Account), listed(policy.BlockedMerchants, tx.Merchant):
		a.Outcome, a.Reason = decline, accountv1.Reason_REASON_BLOCK_LIST
		return
	case listed(policy.AllowedAccounts, tx.Account), listed(policy.AllowedMerchants, tx.Merchant):
		a.Reason = accountv1.Reason_REASON_ALLOW_LIST
		return
	case p >= policy.GetDeclineThreshold():
		a.Outcome = decline
	case p >= policy.GetReviewThreshold():
		a.Outcome = review
	}
	values := &variables{tx, p}
	for _, r := range policy.Rules {
		if softens := r.Outcome == review && a.Outcome == decline; !softens && Rules.Matches(r.When, values) {
			a.Outcome, a.Reason, a.Rule = r.Outcome, accountv1.Reason_REASON_RULE, r.Name
			return
		}
	}
}

func listed(sorted []string, key string) bool {
	_, found := slices.BinarySearch(sorted, key)
	return found
}

// attribute adds each feature's effect to an assessment. A nil model stands for the starter rules.
func attribute(a *fraudv1.Assessment, model *fraudv1.Model, tx *fraudv1.Score) {
	var effects [feature.Count]float64
	if v := feature.Of(tx.Features); model != nil {
		boost.Attribute(model, v[firstInput(model):], effects[firstInput(model):])
	} else {
		for _, s := range signs(new(signBuffer), &v, tx.FeatureVersion) {
			effects[s.feature] += s.logOdds()
		}
	}
	a.LogOdds = make([]float32, feature.CountOf(tx.FeatureVersion))
	for id := range a.LogOdds {
		a.LogOdds[id] = float32(round(effects[id]))
	}
}

func round(x float64) float64 { return math.Round(x*1000) / 1000 }

// Decision returns what users see of an assessment. It has contributions only if the assessment has log-odds.
func Decision(tx *fraudv1.Score, a *fraudv1.Assessment) *accountv1.Decision {
	v := feature.Of(tx.Features)
	d := &accountv1.Decision{
		Outcome: a.Outcome, Approved: a.Outcome == approve, Probability: a.Probability, Score: score(a), Rule: a.Rule,
		MerchantRisk: uint32(v[feature.MerchantRisk]), ModelVersion: new(a.ModelVersion), PolicyVersion: a.PolicyVersion,
		Degraded: len(a.Unavailable) > 0, Unavailable: a.Unavailable,
	}
	d.AccountScore, d.Reasons = Signs(&v, tx.FeatureVersion)
	if a.Reason != accountv1.Reason_REASON_UNSPECIFIED {
		d.Reasons = append(d.Reasons, a.Reason)
	}
	if a.ModelSuspects {
		d.Reasons = append(d.Reasons, accountv1.Reason_REASON_MODEL)
	}
	slices.Sort(d.Reasons)

	main := make([]feature.ID, 0, feature.Count)
	for id := range min(feature.ID(len(a.LogOdds)), feature.Count) {
		if a.LogOdds[id] != 0 {
			main = append(main, id)
		}
	}
	slices.SortStableFunc(main, func(x, y feature.ID) int {
		return cmp.Compare(math.Abs(float64(a.LogOdds[y])), math.Abs(float64(a.LogOdds[x])))
	})
	for _, id := range main[:min(len(main), maxContributions)] {
		d.Contributions = append(d.Contributions, contribution(tx, &v, a, id))
	}
	return d
}

// Explanation returns a decision with all its features.
func Explanation(tx *fraudv1.Score, a *fraudv1.Assessment) *fraudv1.Explanation {
	e, v := &fraudv1.Explanation{Decision: Decision(tx, a)}, feature.Of(tx.Features)
	for id := range feature.CountOf(tx.FeatureVersion) {
		e.Features = append(e.Features, contribution(tx, &v, a, id))
	}
	return e
}

func contribution(tx *fraudv1.Score, v *feature.Vector, a *fraudv1.Assessment, id feature.ID) *accountv1.Contribution {
	c := &accountv1.Contribution{Feature: feature.All[id].Name, Value: round(float64(v[id]))}
	if id == feature.Amount {
		c.Value = float64(tx.AmountCents)
	}
	if int(id) < len(a.LogOdds) {
		c.LogOdds = round(float64(a.LogOdds[id]))
	}
	return c
}

// score keeps the released meaning of the field: approved below 600, and alerts from 700.
func score(a *fraudv1.Assessment) uint32 {
	switch a.Outcome {
	case approve:
		return uint32(600 * math.Sqrt(a.Probability))
	case review:
		return 700 + uint32(150*a.Probability)
	default:
		return 850 + uint32(151*a.Probability)
	}
}
