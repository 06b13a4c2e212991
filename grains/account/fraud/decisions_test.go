package fraud_test

import (
	"fmt"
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
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

const day = 24 * time.Hour

var today = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

// bank drives the fraud kinds. Times are offsets from today.
type bank struct {
	*testing.T
	*grainstest.Cluster
	ids int
	// history and imported set those fields, and authorizeOnly sends an Authorize instead of each charge.
	history, imported, authorizeOnly bool
}

func newBank(t *testing.T) *bank {
	return &bank{T: t, Cluster: grainstest.NewCluster(t, account.Kind.MustDefine(), merchant.Kind.MustDefine())}
}

func (b *bank) send(grain string, at time.Duration, m proto.Message) proto.Message {
	b.Helper()
	reply, err := b.Publish(grain, grainstest.Event{Message: m, At: today.Add(at), Now: today})
	if err != nil {
		b.Fatalf("%v: %v", m, err)
	}
	return reply
}

func (b *bank) rejects(grain string, m proto.Message, reason string) {
	b.Helper()
	before := b.State(grain)
	_, err := b.Publish(grain, grainstest.Event{Message: m, At: today, Now: today})
	if err == nil || !strings.Contains(err.Error(), reason) || !proto.Equal(before, b.State(grain)) {
		b.Errorf("%.200v: got %v, want a rejection with %q and no change", m, err, reason)
	}
}

func (b *bank) id() string {
	b.ids++
	return fmt.Sprint("t", b.ids)
}

func (b *bank) charge(card, shop string, cents int64, at time.Duration) string {
	if b.authorizeOnly {
		b.ask(card, shop, cents, at)
		return fmt.Sprint("t", b.ids)
	}
	id := b.id()
	charged := &accountv1.Charged{TransactionId: id, Merchant: shop, AmountCents: cents, History: b.history}
	b.send("account/"+card, at, charged)
	return id
}

func (b *bank) label(card, id string, isFraud bool, at time.Duration) {
	b.Helper()
	b.send("account/"+card, at,
		&accountv1.Labelled{TransactionId: id, Fraud: isFraud, History: b.history, Imported: b.imported})
}

func (b *bank) ask(card, shop string, cents int64, at time.Duration) *accountv1.Decision {
	request := &accountv1.Authorize{TransactionId: b.id(), Merchant: shop, AmountCents: cents}
	d := b.send("account/"+card, at, request).(*accountv1.Decision)
	if d.Approved != (d.Score < 600) || d.Approved != (d.Outcome == accountv1.Outcome_OUTCOME_APPROVE) {
		b.Errorf("inconsistent decision: %v", d)
	}
	return d
}

func (b *bank) card() *accountv1.Account   { return b.State("account/a").(*accountv1.Account) }
func (b *bank) shop() *merchantv1.Merchant { return b.State("merchant/m").(*merchantv1.Merchant) }

func (b *bank) want(what, want string, got ...any) {
	b.Helper()
	if text := strings.TrimSpace(fmt.Sprintln(got...)); text != want {
		b.Errorf("%s: got %s, want %s", what, text, want)
	}
}

func TestMerchantFraudsCountOnArrivalAndExpire(t *testing.T) {
	b := newBank(t)
	for i := range 20 {
		card := fmt.Sprint(i)
		b.label(card, b.charge(card, "old", 900, -400*day), true, 0)
		b.label(card, b.charge(card, "m", 900, -day), true, 0)
	}
	b.charge("b", "old", 900, -392*day)
	old, recent := b.ask("a", "old", 500, 0), b.ask("a", "m", 500, 0)
	b.want("old frauds", "true 0", old.Approved, old.MerchantRisk)
	b.want("recent frauds", "OUTCOME_DECLINE 666", recent.Outcome, recent.MerchantRisk)
	b.want("requests and refusals", "1 1", b.shop().VettedCount, b.shop().RefusedCount)
}

func TestCardWithOnlyFrauds(t *testing.T) {
	b := newBank(t)
	for range 4 {
		b.label("a", b.charge("a", "m", 900, -60*day), true, 0)
	}
	b.want("outcome", "OUTCOME_DECLINE", b.ask("a", "other", 1_000_000, 0).Outcome)
}

func TestIdleCardKeepsItsTypicalAmount(t *testing.T) {
	for _, idle := range []time.Duration{40 * day, 400 * day} {
		b := newBank(t)
		for i := range time.Duration(40) {
			b.charge("a", "m", 5000, -idle-i*day)
		}
		b.charge("a", "m", 5000, -time.Hour)
		d := b.ask("a", "m", 100_000_000, 0)
		top := d.Contributions[0]
		b.want("decision", "OUTCOME_DECLINE amount_ratio 20000", d.Outcome, top.Feature, top.Value)

		id := fmt.Sprint("t", b.ids)
		b.send("account/a", 0, &accountv1.Charged{TransactionId: id, Merchant: "m", AmountCents: 100_000_000})
		alerts := b.Stream("fraud.alerts")
		alert := alerts[0].(*accountv1.Alert)
		b.want("alert", "1 "+id+" true", len(alerts), alert.TransactionId, proto.Equal(alert.Decision, d))
	}
}

func TestOrdinarySpendingIsApproved(t *testing.T) {
	b := newBank(t)
	for i := range time.Duration(60) {
		b.charge("checks", "m", 1, (i-60)*day)
		b.charge("mixed", "n", []int64{400, 400, 400, 400, 6000}[i%5], (i-60)*day)
	}
	b.want("approved", "true true", b.ask("checks", "m", 1000, 0).Approved, b.ask("mixed", "n", 6000, 0).Approved)
	request := &accountv1.Authorize{TransactionId: "x", Merchant: "n", AmountCents: 100_000_000, Currency: "USD"}
	b.want("first use of a currency", "false", b.send("account/mixed", 0, request).(*accountv1.Decision).Approved)
}

func TestChargeCorrectsItsEarlyLabel(t *testing.T) {
	b := newBank(t)
	early := &accountv1.Labelled{TransactionId: "t1", Merchant: "x", ChargedAtMicros: today.UnixMicro(), Fraud: true}
	b.send("account/a", 0, early)
	b.charge("a", "m", 500, -day)
	wrong := b.State("merchant/x").(*merchantv1.Merchant)
	b.want("frauds", "1 1 0 1", b.card().FraudCount, b.shop().FraudCount, wrong.FraudCount, len(b.trainer().Frauds))
}

func TestVelocityCountsAttempts(t *testing.T) {
	b := newBank(t)
	for i := range time.Duration(20) {
		b.want(fmt.Sprint("attempt ", int(i+1)), fmt.Sprint(i < 9), b.ask("a", "m", 100, i*time.Second).Approved)
	}
	b.want("later", "true", b.ask("a", "m", 100, 11*time.Minute).Approved)

	for range 8 { // a card check, its retry and its charge are one attempt
		check := &accountv1.Authorize{TransactionId: b.id(), Merchant: "m"}
		b.send("account/b", 0, check)
		b.send("account/b", 0, check)
		b.send("account/b", 0, &accountv1.Charged{TransactionId: check.TransactionId, Merchant: "m"})
	}
	b.want("after card checks", "true", b.ask("b", "m", 100, 0).Approved)
}

func TestAnotherPaymentCannotPassAsARetry(t *testing.T) {
	b := newBank(t)
	pay := func(merchant string, cents int64, currency string) *accountv1.Authorize {
		return &accountv1.Authorize{TransactionId: "t", Merchant: merchant, AmountCents: cents, Currency: currency}
	}
	rejectsOthers := func(cents int64, why string) {
		for _, other := range []*accountv1.Authorize{pay("n", cents, "EUR"), pay("m", 1, "EUR"), pay("m", cents, "USD")} {
			b.rejects("account/a", other, why)
		}
	}
	b.send("account/a", 0, pay("m", 500, "EUR"))
	rejectsOthers(500, "already attempted")

	// A charge in another currency moves EUR in the account's totals.
	b.send("account/a", 0, &accountv1.Charged{TransactionId: "u", Merchant: "m", AmountCents: 9, Currency: "USD"})
	b.send("account/a", 0, pay("m", 500, "eur"))
	b.send("account/a", 0, &accountv1.Charged{TransactionId: "t", Merchant: "m", AmountCents: 550, Currency: "EUR"})
	rejectsOthers(550, "already charged")
	b.send("account/a", 0, pay("m", 550, "EUR"))
	b.want("requests and charges", "3 2", b.card().AuthorizeCount, b.card().Count)
}

func TestTransactionCountsOnce(t *testing.T) {
	b := newBank(t)
	again := &accountv1.Charged{TransactionId: b.charge("a", "m", 500, -120*day), Merchant: "m", AmountCents: 500}
	for i := range time.Duration(1000) {
		b.charge("a", fmt.Sprint(int(i/3)), 0, (i-999)*6*time.Hour)
	}
	b.send("account/a", 0, again)
	b.want("totals", "1001 500 1 500", b.card().Count, b.card().Cents, b.shop().Count, b.shop().Cents)
	b.want("old merchants expire", "true", len(b.card().Ledger.Merchants) < 4*190)
	again.AmountCents++
	b.rejects("account/a", again, "already charged")
}

func TestLatestLabelWins(t *testing.T) {
	b := newBank(t)
	frauds := func(what, want string) { b.want(what, want, b.card().FraudCount, b.shop().FraudCount) }
	id := b.charge("a", "m", 500, -120*day)
	b.label("a", id, false, -day)
	b.label("a", id, true, -2*day)
	frauds("older fraud label", "0 0")

	b.label("a", id, true, -day)
	for i := range time.Duration(200) {
		b.label("a", b.charge("a", "m", 500, -i*time.Hour), false, 0)
	}
	b.label("a", id, true, 0)
	frauds("repeated", "1 1")
	b.want("time looked up", fmt.Sprint(today.Add(-120*day).UnixMicro()), b.card().LastFraudAtMicros)
	b.label("a", id, false, 0)
	frauds("reversed", "0 0")
	b.want("labelled", "201", b.card().LabelledCount)

	b.rejects("account/a", &accountv1.Labelled{TransactionId: id, Merchant: "x", Fraud: true}, `by merchant "m"`)
	b.rejects("account/a", &accountv1.Labelled{TransactionId: "unknown", Merchant: "m"}, "charged_at_micros")
}

func TestWithdrawnFraudIsNoReason(t *testing.T) {
	b := newBank(t)
	b.label("a", b.charge("a", "m", 500, -200*day), true, 0)
	id := b.charge("a", "m", 500, -day)
	for _, isFraud := range []bool{true, false} {
		b.label("a", id, isFraud, 0)
		reasons := b.ask("a", "m", 500, 0).Reasons
		b.want("recent fraud", fmt.Sprint(isFraud), slices.Contains(reasons, accountv1.Reason_REASON_RECENT_FRAUD))
	}
}

func TestCurrenciesAreNeverAdded(t *testing.T) {
	b := newBank(t)
	pay := func(cents int64, currency string) *accountv1.Charged {
		return &accountv1.Charged{TransactionId: b.id(), Merchant: "m", AmountCents: cents, Currency: currency}
	}
	b.send("account/a", -day, &accountv1.Refunded{RefundId: "r", Merchant: "m", AmountCents: 1, Currency: "IDR"})
	for i := range time.Duration(6) {
		b.send("account/a", (i-6)*time.Hour, pay(100, "EUR"))
	}
	b.send("account/a", 0, pay(900_000, "idr"))
	card, shop := b.card(), b.shop()
	b.want("account", "7 600 600 100", card.Count, card.Cents, card.DayCents, card.MaxCents)
	b.want("merchant", "7 600 600", shop.Count, shop.Cents, shop.DayCents)
	b.want("second", "IDR 900000 900000", card.Currencies[1].Currency, card.Currencies[1].Cents, shop.Currencies[1].Cents)
	b.want("alerts", "0", len(b.Stream("fraud.alerts")))
	reply, _ := b.Query("account/a", &accountv1.Profile{})
	profile := reply.(*accountv1.ProfileReply)
	b.want("profile", "100 100 0", profile.MeanCents, profile.Day.MeanCents, profile.DeviationCents)
	b.rejects("account/a", pay(1, "€"), "three-letter")
}

func TestRefunds(t *testing.T) {
	b := newBank(t)
	id := b.charge("a", "m", 500, -day)
	for range 2 {
		b.send("account/a", 0, &accountv1.Refunded{TransactionId: id, AmountCents: 300})
		b.send("account/a", 0, &accountv1.Refunded{RefundId: "goodwill", Merchant: "m", AmountCents: 7})
	}
	for _, total := range []*accountv1.CurrencyTotal{b.card().Currencies[0], b.shop().Currencies[0]} {
		b.want("totals", "500 2 307", total.Cents, total.RefundCount, total.RefundedCents)
	}
	for reason, refund := range map[string]*accountv1.Refunded{
		"only 200":      {RefundId: "r", TransactionId: id, AmountCents: 201},
		"new refund_id": {TransactionId: id, AmountCents: 1},
		"has currency":  {RefundId: "r", TransactionId: id, AmountCents: 1, Currency: "USD"},
		"set merchant":  {TransactionId: "unknown", AmountCents: 1},
		"positive":      {RefundId: "r", TransactionId: id, AmountCents: -1},
	} {
		b.rejects("account/a", refund, reason)
	}
}

func TestClientsCannotSendInternalEvents(t *testing.T) {
	b := newBank(t)
	b.rejects("account/a", &accountv1.Suspected{}, "between grains")
	b.rejects(fraud.ScorerGrain, &fraudv1.Model{Roots: []uint32{9}}, "between grains")
	b.rejects(fraud.TrainerGrain, &fraudv1.Example{}, "between grains")
}
