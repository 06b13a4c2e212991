package fraud_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/merchant"
	"github.com/granary-dev/granary/grains/grainstest"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func reviewWhen(conditions ...string) *fraudv1.Policy {
	p := &fraudv1.Policy{}
	for i, when := range conditions {
		rule := &fraudv1.Rule{Name: fmt.Sprint("r", i+1), When: when, Outcome: accountv1.Outcome_OUTCOME_REVIEW}
		p.Rules = append(p.Rules, rule)
	}
	return p
}

func TestPolicyDecides(t *testing.T) {
	b := newBank(t)
	p := reviewWhen("1 / charges_1d > 0", `amount_cents == 100000001 && merchant.startsWith("m") && !new_merchant`)
	p.BlockedMerchants, p.AllowedAccounts = []string{"z", "y", "bad"}, []string{"vip"}
	b.want("reply before all copies have expired", "<nil>", b.send(fraud.PolicyGrain, 0, p))
	d := b.ask("b", "m", 100_000_001, 0)
	b.want("rule", "OUTCOME_REVIEW r2 1", d.Outcome, d.Rule, d.PolicyVersion)
	b.want("no match", "true", b.ask("a", "m", 100_000_000, 0).Approved)
	b.want("allowed", "true", b.ask("vip", "m", 100_000_001, 0).Approved)
	d = b.ask("vip", "bad", 1, 0)
	b.want("blocked", "OUTCOME_DECLINE [REASON_BLOCK_LIST]", d.Outcome, d.Reasons)

	p.DeclineThreshold = new(1e-6)
	b.send(fraud.PolicyGrain, 0, p)
	b.want("threshold over a review rule", "OUTCOME_DECLINE", b.ask("a", "m", 100_000_001, 0).Outcome)
}

func TestPolicyIsEditedAsAFile(t *testing.T) {
	b := newBank(t)
	query := func(q proto.Message) proto.Message {
		reply, err := b.Query(fraud.PolicyGrain, q)
		if err != nil {
			t.Fatal(err)
		}
		return reply
	}
	source := query(&fraudv1.GetPolicyFile{}).(*fraudv1.PolicyFile).Source
	edit := func(when string) *fraudv1.CheckedPolicy {
		edited := strings.Replace(source, "attempts_10m >= 10", when, 1)
		return query(&fraudv1.CheckPolicyFile{Source: edited}).(*fraudv1.CheckedPolicy)
	}
	b.want("error", "true", strings.HasPrefix(edit("nothing > 1").Error, "line 10, column 11: "))
	b.want("no match", "true", strings.Contains(edit(`currency == "eur"`).Error, "in capitals"))
	checked := edit(`currency == "EUR"`)

	replace := &fraudv1.ReplacePolicy{Policy: checked.Policy}
	b.send(fraud.PolicyGrain, 0, replace)
	b.rejects(fraud.PolicyGrain, replace, "at version 1, not 0")
	b.rejects(fraud.PolicyGrain, &fraudv1.ReplacePolicy{ExpectedVersion: 1}, "missing")
	file := query(&fraudv1.GetPolicyFile{}).(*fraudv1.PolicyFile)
	b.want("applied", "1 true", file.Version, strings.Contains(file.Source, `currency == "EUR"`))
}

var (
	nested = strings.Repeat("(", 33) + "true" + strings.Repeat(")", 33)
	wide   = "hour in [" + strings.Repeat("1,", 1000) + "1]"
)

func TestBadPolicyIsRefused(t *testing.T) {
	b := newBank(t)
	for reason, p := range map[string]*fraudv1.Policy{
		`rule 2 ("r2"): line 2, column 2: undeclared`: reviewWhen("true", "hour > 1 &&\n amonut > 5"),
		"line 1, column 7":                            reviewWhen("hour >"),
		"want bool":                                   reviewWhen("hour"),
		"undeclared":                                  reviewWhen("{1: 2}.exists(k, k > 0)"),
		"timestamps":                                  reviewWhen(`timestamp(0).getHours("Local") > 1`),
		"invalid matches argument":                    reviewWhen(`merchant.matches("(")`),
		"nested more than 32":                         reviewWhen("true", nested),
		"symbols in all":                              reviewWhen(slices.Repeat([]string{wide}, 30)...),
		"outcome must be":                             {Rules: []*fraudv1.Rule{{Name: "r", When: "true"}}},
		"review <= decline":                           {ReviewThreshold: new(0.9), DeclineThreshold: new(0.5)},
		"without the kind":                            {BlockedAccounts: []string{"account/a"}},
		"NaN":                                         {ReviewThreshold: new(math.NaN())},
		"blocked_accounts, entry 2":                   {BlockedAccounts: []string{"a", ""}},
	} {
		b.rejects(fraud.PolicyGrain, p, reason)
	}
	b.rejects("granary.policy/other", &fraudv1.Policy{}, fraud.PolicyGrain)
}

func TestJournaledDeepPolicyStillApplies(t *testing.T) {
	kinds := fraud.Kinds()
	kinds[0], _ = kinds[0].At(1)
	kinds = append(kinds, account.Kind.MustDefine(), merchant.Kind.MustDefine())
	b := &bank{T: t, Cluster: grainstest.NewCluster(t, kinds...)}
	b.send(fraud.PolicyGrain, 0, reviewWhen(append([]string{nested}, slices.Repeat([]string{wide}, 30)...)...))
	b.want("rule", "r1", b.ask("a", "m", 1, 0).Rule)
}

func TestFirstAtMerchant(t *testing.T) {
	b := newBank(t)
	b.send(fraud.PolicyGrain, 0, reviewWhen("first_at_merchant"))
	b.want("first charge", "r1", b.ask("a", "m", 100, -100*day).Rule)
	b.charge("a", "m", 100, -100*day)
	for i := range time.Duration(80) { // more merchants than new_merchant remembers
		b.charge("a", fmt.Sprint("xm", int(i)), 100, (i-90)*day)
	}
	b.want("known merchant", "", b.ask("a", "m", 100, 0).Rule)
	b.want("the end of a known key", "r1", b.ask("a", "m1", 100, 0).Rule)
}

func TestDefaultPolicyIsValid(t *testing.T) {
	b := newBank(t)
	reply, _ := b.Query(fraud.PolicyGrain, &fraudv1.GetPolicy{})
	if _, err := fraud.CompletePolicy(reply.(*fraudv1.ActivePolicy).Policy); err != nil {
		t.Fatal(err)
	}
}
