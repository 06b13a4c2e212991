package fraud

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/compute/learn"
	"github.com/granary-dev/granary/grains/compute/rule"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const (
	maxPolicyBytes  = 768 << 10
	maxRules        = 256
	maxMaturityDays = 120
)

// defaultPolicy has rules for extremes that a model may never have seen in training.
var defaultPolicy = &fraudv1.Policy{
	ReviewThreshold: new(0.15), DeclineThreshold: new(0.8), MaturityDays: new(uint32(learn.DefaultMaturityDays)),
	Rules: []*fraudv1.Rule{
		{Name: "card-testing", When: "attempts_10m >= 10", Outcome: decline},
		{Name: "extreme-amount", When: "amount_ratio >= 50 && largest_amount", Outcome: review},
		{Name: "compromised-card", When: "frauds_30d >= 3 && frauds_30d >= charges_30d", Outcome: review},
		{Name: "compromised-merchant", When: "merchant_risk >= 500 && merchant_fraud_days in [1, 2, 3]", Outcome: review},
	},
}

// DefaultRules returns the rules of the default policy.
func DefaultRules() []*fraudv1.Rule { return proto.CloneOf(defaultPolicy).Rules }

var policy = grains.Kind[*fraudv1.ActivePolicy]{
	Name:    policyKind,
	Version: 3,
	Doc:     "helper: the thresholds, lists and rules of fraud decisions",
	Handlers: grains.Handlers[*fraudv1.ActivePolicy]{
		grains.On(applyPolicy), grains.On(replacePolicy),
		grains.Query(getPolicy), grains.Query(getPolicyFile), grains.Query(checkPolicyFile),
	},
	Earlier: []grains.Logic[*fraudv1.ActivePolicy]{
		{Version: 1, Handlers: grains.Handlers[*fraudv1.ActivePolicy]{grains.On(replayPolicy)}},
		{Version: 2, Handlers: grains.Handlers[*fraudv1.ActivePolicy]{grains.On(replayPolicy)}},
	},
}

func policyOf(active *fraudv1.ActivePolicy) *fraudv1.Policy {
	return cmp.Or(active.GetPolicy(), defaultPolicy)
}

func getPolicy(_ *grains.View, s *fraudv1.ActivePolicy, _ *fraudv1.GetPolicy) (*fraudv1.ActivePolicy, error) {
	return &fraudv1.ActivePolicy{Version: s.Version, Policy: proto.CloneOf(policyOf(s))}, nil
}

func getPolicyFile(_ *grains.View, s *fraudv1.ActivePolicy, _ *fraudv1.GetPolicyFile) (*fraudv1.PolicyFile, error) {
	var source strings.Builder
	err := writePolicy(&source, policyOf(s), "")
	return &fraudv1.PolicyFile{Version: s.Version, Source: source.String()}, err
}

func checkPolicyFile(_ *grains.View, _ *fraudv1.ActivePolicy, q *fraudv1.CheckPolicyFile,
) (*fraudv1.CheckedPolicy, error) {
	p, err := ReadPolicy(strings.NewReader(q.Source))
	checked := &fraudv1.CheckedPolicy{Policy: p}
	if err != nil {
		checked.Error = strings.ToValidUTF8(err.Error(), "\uFFFD")
	}
	return checked, nil
}

func replacePolicy(t *grains.Turn, s *fraudv1.ActivePolicy, e *fraudv1.ReplacePolicy) error {
	if e.Policy == nil {
		return grains.Reject("the policy is missing")
	} else if e.ExpectedVersion != s.Version {
		return grains.Rejectf("the policy is at version %d, not %d; review that version and apply again",
			s.Version, e.ExpectedVersion)
	}
	return applyPolicy(t, s, e.Policy)
}

func applyPolicy(t *grains.Turn, s *fraudv1.ActivePolicy, e *fraudv1.Policy) error {
	if t.Grain().String() != PolicyGrain {
		return grains.Rejectf("send the policy to %s", PolicyGrain)
	}
	p, err := CompletePolicy(e)
	if err != nil {
		return grains.Reject(err.Error())
	}
	storePolicy(t, s, p)
	return nil
}

// replayPolicy checks nothing, because earlier versions accepted rules that exceed today's limits.
func replayPolicy(t *grains.Turn, s *fraudv1.ActivePolicy, e *fraudv1.Policy) error {
	p := withDefaults(e)
	sortLists(p)
	storePolicy(t, s, p)
	return nil
}

func storePolicy(t *grains.Turn, s *fraudv1.ActivePolicy, p *fraudv1.Policy) {
	s.Version, s.Policy = s.Version+1, p
	t.Send(TrainerGrain, &fraudv1.MaturityChanged{Days: *p.MaturityDays})
	t.Send(ScorerGrain, &fraudv1.PolicyChanged{Active: s, Token: t.Defer()})
}

// CompletePolicy checks a policy and returns a copy with defaults filled in and lists sorted.
func CompletePolicy(e *fraudv1.Policy) (*fraudv1.Policy, error) {
	if err := checkRuleSizes(e.GetRules()); err != nil {
		return nil, err
	}
	p := withDefaults(e)
	if err := cmp.Or(checkLimits(p),
		checkKeys("blocked_accounts", p.BlockedAccounts), checkKeys("blocked_merchants", p.BlockedMerchants),
		checkKeys("allowed_accounts", p.AllowedAccounts), checkKeys("allowed_merchants", p.AllowedMerchants),
	); err != nil {
		return nil, err
	}
	for i, r := range p.Rules {
		if err := checkRule(r, p.Rules[:i]); err != nil {
			return nil, fmt.Errorf("rule %d (%.64q): %w", i+1, r.Name, err)
		}
	}
	sortLists(p)
	return p, nil
}

func withDefaults(e *fraudv1.Policy) *fraudv1.Policy {
	p := proto.CloneOf(e)
	p.DeclineThreshold = cmp.Or(p.DeclineThreshold, new(max(*defaultPolicy.DeclineThreshold, e.GetReviewThreshold())))
	p.ReviewThreshold = cmp.Or(p.ReviewThreshold, new(min(*defaultPolicy.ReviewThreshold, *p.DeclineThreshold)))
	p.MaturityDays = cmp.Or(p.MaturityDays, new(*defaultPolicy.MaturityDays))
	return p
}

// sortLists prepares the lists for binary search.
func sortLists(p *fraudv1.Policy) {
	for _, keys := range []*[]string{&p.BlockedAccounts, &p.BlockedMerchants, &p.AllowedAccounts, &p.AllowedMerchants} {
		slices.Sort(*keys)
		*keys = slices.Compact(*keys)
	}
}

// checkRuleSizes limits the rules' total size and nesting.
func checkRuleSizes(rules []*fraudv1.Rule) error {
	var conditions []string
	for _, r := range rules {
		conditions = append(conditions, r.GetWhen())
	}
	if err := rule.CheckTotal(conditions); err != nil {
		return err
	}
	for i, r := range rules {
		if err := rule.CheckNesting(r.GetWhen()); err != nil {
			return fmt.Errorf("rule %d (%.64q): %w", i+1, r.GetName(), err)
		}
	}
	return nil
}

func checkLimits(p *fraudv1.Policy) error {
	switch low, high := *p.ReviewThreshold, *p.DeclineThreshold; {
	case !(0 < low && low <= high && high <= 1):
		return fmt.Errorf("review_threshold is %v and decline_threshold is %v; want 0 < review <= decline <= 1", low, high)
	case *p.MaturityDays > maxMaturityDays:
		return fmt.Errorf("maturity_days is %d; at most %d are allowed", *p.MaturityDays, maxMaturityDays)
	case len(p.Rules) > maxRules:
		return fmt.Errorf("the policy has %d rules; at most %d are allowed", len(p.Rules), maxRules)
	case p.SizeVT() > maxPolicyBytes:
		return fmt.Errorf("the policy has %d bytes; at most %d are allowed", p.SizeVT(), maxPolicyBytes)
	}
	return nil
}

func checkKeys(field string, keys []string) error {
	for i, key := range keys {
		if err := grains.CheckKey(key); err != nil {
			return fmt.Errorf("%s, entry %d: %w", field, i+1, err)
		}
		if kind, rest, ok := strings.Cut(key, "/"); ok && strings.HasSuffix(field, "_"+kind+"s") {
			return fmt.Errorf("%s, entry %d: write the key without the kind: %q", field, i+1, rest)
		}
	}
	return nil
}

func checkRule(r *fraudv1.Rule, earlier []*fraudv1.Rule) error {
	switch {
	case grains.CheckKey(r.Name) != nil:
		return fmt.Errorf("the name must be 1 to %d bytes without control characters", grains.MaxKeyBytes)
	case slices.ContainsFunc(earlier, func(other *fraudv1.Rule) bool { return other.Name == r.Name }):
		return errors.New("an earlier rule has the same name")
	case r.Outcome < approve || r.Outcome > decline:
		return errors.New("the outcome must be approve, review or decline")
	}
	_, err := Rules.Compile(r.When)
	return err
}
