package fraud_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func TestEveryDecisionIsPublished(t *testing.T) {
	b := newBank(t)
	b.send(fraud.PolicyGrain, 0, &fraudv1.Policy{BlockedMerchants: []string{"bad"}})
	for i, shop := range []string{"m", "bad"} {
		d := b.ask("a", shop, 700, -time.Hour)
		want := &accountv1.Decided{
			TransactionId: fmt.Sprint("t", i+1), Account: "a", Merchant: shop, AmountCents: 700,
			AtMicros: today.Add(-time.Hour).UnixMicro(), Decision: d,
		}
		if got := b.Stream("fraud.decisions"); len(got) != i+1 || !proto.Equal(got[i], want) {
			t.Errorf("got %v, want %v last", got, want)
		}
	}
}

func TestDegradedDecision(t *testing.T) {
	b := newBank(t)
	b.send(fraud.PolicyGrain, 0, &fraudv1.Policy{BlockedAccounts: []string{"a"}})
	for _, c := range []struct{ down, want string }{
		{"merchant/m", "true [merchant/m] false"},
		{fraud.ScorerGrain, "true [granary.scorer/0] true"},
		{"merchant/other", "false [] false"},
	} {
		b.SetUnavailable(c.down)
		d := b.ask("a", "m", 100, 0)
		b.want("without "+c.down, c.want, d.Degraded, d.Unavailable, d.Approved)
	}
}

func TestLabelledAttemptsTrainTheModel(t *testing.T) {
	b := newBank(t)
	b.authorizeOnly = true
	b.nightFrauds(true)
	b.wantLearned(true)
}

func TestAttemptIsLabelledByID(t *testing.T) {
	b := newBank(t)
	b.ask("a", "m", 500, -100*day)
	want := func(what, want string) {
		t.Helper()
		genuine := slices.DeleteFunc(b.trainer().Charges, func(e *fraudv1.Example) bool {
			return e.Label == fraudv1.Label_LABEL_FRAUD
		})
		b.want(what+": frauds of the account and merchant, and examples", want,
			b.card().FraudCount, b.shop().FraudCount, len(b.trainer().Frauds), len(genuine))
	}
	b.rejects("account/a", &accountv1.Labelled{TransactionId: "t1", Merchant: "x"}, `merchant "m"`)
	for range 2 {
		b.label("a", "t1", true, 0)
		b.label("a", "t1", true, 0)
		want("fraud", "1 0 1 0")
		b.label("a", "t1", false, 0)
		want("genuine", "0 0 0 1")
	}
	b.label("a", "t1", true, 0)
	b.send("account/a", -100*day, &accountv1.Charged{TransactionId: "t1", Merchant: "m", AmountCents: 500})
	want("charged after all", "1 1 1 0")
	b.label("a", "t1", false, 0)
	want("withdrawn", "0 0 0 1")
	b.want("labelled transactions and attempts kept", "1 0", b.card().LabelledCount, len(b.card().Ledger.Attempts))
}

func TestActivityFeatures(t *testing.T) {
	b := newBank(t)
	for _, c := range []struct {
		cents int64
		age   time.Duration
	}{{1, 40 * day}, {20, 20 * day}, {300, 2 * day}, {4000, 2 * time.Hour}, {50000, 10 * time.Minute}} {
		b.charge("a", "m", c.cents, -c.age)
	}
	b.charge("b", "m", 1, -50*day)
	for _, when := range strings.Split("!first_at_merchant; seconds_since_last_charge == 600; account_age_hours == 960; "+
		"spent_1h_cents == 50000; spent_1d_cents == 54000; spent_7d_cents == 54300; spent_30d_cents == 54320; "+
		"same_amount_1d == 1; last_charge_cents == 50000; merchant_charges == 6; merchant_charges_7d == 3; "+
		"merchant_age_hours == 1200", "; ") {
		b.send(fraud.PolicyGrain, 0, &fraudv1.Policy{DeclineThreshold: new(1.0), Rules: reviewWhen(when).Rules})
		b.want(when, "r1", b.ask("a", "m", 4000, 0).Rule)
	}
	for id, f := range feature.All {
		if f.Name == "" || f.Doc == "" {
			t.Errorf("feature %d is not described", id)
		}
	}
}

func TestStarterRulesRankRepeatsAboveAmounts(t *testing.T) {
	b := newBank(t)
	for i := range time.Duration(90) {
		b.charge("regular", "m", 2000, (i-90)*8*time.Hour)
	}
	for i := range time.Duration(3) {
		b.charge("new", "m", 2000, (i-5)*time.Hour)
	}
	repeated := b.ask("new", "m", 2000, 0)
	b.want("reasons", "[REASON_REPEATED_PAYMENTS]", repeated.Reasons)
	large, small, regular := b.ask("a", "m", 9000, 0), b.ask("b", "m", 2500, 0), b.ask("regular", "m", 2000, 0)
	order := []float64{regular.Probability, small.Probability, large.Probability, repeated.Probability}
	b.want("ascending", "true 4", slices.IsSorted(order), len(slices.Compact(order)))
}
