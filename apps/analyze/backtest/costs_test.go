package backtest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/apps/analyze/training"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const pricedApp = `
app: a
edition: 2
events:
  pay: {fields: {id: string, at: time, card: string, cents: int, currency: string}, id: id, time: at}
labels:
  fraud: {of: pay, otherwise: false, after: 21d, unless: failed}
  failed: {of: pay}
entities: {card: {key: card, features: {n: {count: pay}}}}
derive: {eur_cents: "currency == 'JPY' ? cents * 2 : cents"}
models: {risk: {learn: fraud, inputs: [cents]}}
decide:
  pay:
    costs: {fee: 1500, margin: 0.3, review: 200}
    rules:
      - {name: likely, when: risk >= 0.9, then: decline}
      - {name: large, when: cents > 90000, then: review}
`

const day = 24 * 60 // in minutes

// shop has live payments with the decisions of pricedApp.
type shop struct {
	events []training.Event
	lastID string
}

func (s *shop) pay(at, cents int, currency string, score float64) *appv1.Decision {
	s.lastID = fmt.Sprint("p", len(s.events))
	d := &appv1.Decision{Version: 1, Outcome: "approve", Scores: []*appv1.Score{{Model: "risk", Value: &score}}}
	if score >= 0.9 {
		d.Outcome, d.Rule, d.Stopped = "decline", "likely", true
	}
	s.events = append(s.events, training.Event{Type: "pay", Live: true, Arrived: minute(at), Seq: uint64(len(s.events)),
		Judgment: &pb.Judgment{Decision: d},
		JSON:     fmt.Sprintf(`{"id":%q,"at":%d,"cents":%d,"currency":%q}`, s.lastID, minute(at)/1e6, cents, currency)})
	return d
}

// label makes one true for the last payment.
func (s *shop) label(name string, at int) { s.give(name, at, `"value":true`) }

// give adds a label with one more member to the last payment.
func (s *shop) give(name string, at int, member string) {
	s.events = append(s.events, training.Event{Type: name + "_label", Arrived: minute(at), Seq: uint64(len(s.events)),
		JSON: fmt.Sprintf(`{"id":%q,"at":%d,%s}`, s.lastID, minute(at)/1e6, member)})
}

// backtest tests an edit on the days from one up to another, with what has arrived by a third.
func (s *shop) backtest(t *testing.T, from, to, now int, edit ...string) *appv1.BacktestReport {
	t.Helper()
	known := shop{events: slices.Clone(s.events)}
	known.pay(now*day, 1, "EUR", 0)
	known.events = slices.DeleteFunc(known.events, func(e training.Event) bool { return e.Arrived > minute(now*day) })
	q := editOf(draft(t, pricedApp), draft(t, strings.NewReplacer(edit...).Replace(pricedApp)))
	q.From, q.To = minute(from*day), minute(to*day)
	return report(t, q, known.events)
}

// randomShop has 49 days. A third of its payments are suspect, and frauds are twice as large. Amounts and delays are
// random, but each week has its exact share of frauds. If those were drawn too, some weeks would have so few that a
// correct interval includes 0.
func randomShop(seed uint64, minDelay, maxDelay int, lastWeek float64) *shop {
	s, random := &shop{}, rand.New(rand.NewPCG(seed, 1))
	due := map[float64]float64{} // frauds, by score
	for at := 0; at < 49*day; at += 8 {
		score, rate, cents := 0.01, 0.01, 1000+random.IntN(4000)
		if random.IntN(3) == 0 {
			score, rate = 0.6, 0.2
		}
		if score == 0.6 && at >= 42*day {
			rate = lastWeek
		}
		due[score] += rate
		if due[score] < 1 {
			s.pay(at, cents, "EUR", score)
			continue
		}
		due[score]--
		s.pay(at, 2*cents, "EUR", score)
		s.label("fraud", at+minDelay*day+random.IntN((maxDelay-minDelay)*day))
	}
	return s
}

func TestEstimateOfTheLastWeekAgreesWithLaterLabels(t *testing.T) {
	for name, s := range map[string]struct {
		*shop
		// wider bounds what the missing labels add to the interval, as a factor.
		wider float64
	}{
		"quick labels": {randomShop(1, 0, 2, 0.2), 1.15},
		"no label yet": {randomShop(2, 8, 20, 0.2), 1.65},
		"a new attack": {randomShop(3, 0, 10, 0.7), 1.65},
	} {
		early, late := s.backtest(t, 42, 49, 49, "0.9", "0.5"), s.backtest(t, 42, 49, 80, "0.9", "0.5")
		got, want := early.Rules[0].Tested, late.Rules[0].Tested
		for what, pair := range map[string][2]float64{
			"frauds":  {float64(got.Positive) + got.YoungPositive, float64(want.Positive)},
			"caught":  {early.EstimatedMoney[2].Caught, late.Money[2].Caught},
			"refused": {early.EstimatedMoney[2].Refused, late.Money[2].Refused},
			"missed":  {early.EstimatedMoney[1].Missed, late.Money[1].Missed},
		} {
			if math.Abs(pair[0]/pair[1]-1) > 0.25 {
				t.Errorf("%s: estimated %s as %.0f, want about %.0f", name, what, pair[0], pair[1])
			}
		}
		if g, later := early.Gains[0], late.Gains[0].GetGain(); later < g.GetLow() || later > g.GetHigh() || g.GetLow() < 0 {
			t.Errorf("%s: estimated %v, and later got %.0f", name, g, later)
		}
		if g, later := early.Gains[0], late.Gains[0]; g.GetHigh()-g.GetLow() > s.wider*(later.GetHigh()-later.GetLow()) {
			t.Errorf("%s: the interval of %v is too wide beside the later %v", name, g, later)
		}
		if got.Negative != 0 || !strings.Contains(fmt.Sprint(early.Doubts), "estimated") || late.Estimate != "" {
			t.Errorf("%s: got %v and %q, and later %q", name, got, early.Summary, late.Estimate)
		}
	}
}

func TestIntervalOfKnownLabelsIsAsWideAsChance(t *testing.T) {
	// A week has 420 suspect payments. Declining a fraud saves 7,500 ± 2,309, and declining another loses 900 ± 346.
	want := 1.96 * math.Sqrt(420*(0.2*(7500*7500+2309*2309)+0.8*(900*900+346*346))) * 30 / 7
	g := randomShop(1, 0, 2, 0.2).backtest(t, 42, 49, 80, "0.9", "0.5").Gains[0]
	if got := (g.GetHigh() - g.GetLow()) / 2; math.Abs(got/want-1) > 0.1 {
		t.Errorf("got %v, want a margin of about %.0f", g, want)
	}
}

// smallShop spans 30 days.
func smallShop() *shop {
	s := &shop{}
	s.pay(0, 10000, "EUR", 0.6)
	s.label("fraud", day)
	s.pay(1, 2000, "EUR", 0.5)
	s.pay(2, 7000, "EUR", 0.6)
	s.label("failed", 3)
	s.pay(3, 4000, "EUR", 0.95)
	s.pay(4, 100000, "EUR", 0.3)
	s.pay(30*day, 5000, "JPY", 0.2)
	return s
}

func TestSummaryOfCosts(t *testing.T) {
	for want, edit := range map[string][]string{
		"The edit neither gains nor loses money.":               {"likely", "renamed"},
		"gains about 109.00 EUR per month, which may be chance": {"0.9", "0.5"},
		"gains about 2.00 EUR":                                  {"90000", "900000"},
		", and has an unknown effect in JPY.":                   {"0.9", "0.2"},
		", and loses about 1,500 JPY per month":                 {"0.9", "0.2", "fee: 1500,", "", ", review: 200", ""},
		"loses about 219.00 EUR":                                {"0.9", "0.2", "costs", "amount: eur_cents\n    costs"},

		"The edit may lose up to 55.00 EUR or gain up to 12.00 EUR per month.": {"0.9", "0.99"},
	} {
		if got := smallShop().backtest(t, 0, 31, 60, edit...).Summary; !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", edit, got, want)
		}
	}
}

func TestUnknownTruthIsCounted(t *testing.T) {
	wantDoubt(t, smallShop().backtest(t, 0, 31, 60, "0.9", "0.99"), "1 of the 1 changed events: stopped at the time")
}

func TestNothingIsEstimatedWithoutMatureEvents(t *testing.T) {
	r := smallShop().backtest(t, 0, 2, 2, "0.9", "0.5")
	if r.Tested.Young != 0 || !strings.Contains(fmt.Sprint(r.Warnings), "too young") ||
		!strings.Contains(r.Doubts[0], "on the tested events") || r.Gains[0].Unknown != 1 {
		t.Errorf("got %v", r)
	}
}

func TestCurveAgreesWithEditsOfItsThreshold(t *testing.T) {
	s := smallShop()
	c := s.backtest(t, 0, 31, 60).Curves[0]
	const current = 10000 + 1500 + 200
	for _, p := range c.Points[:len(c.Points)-1] {
		want := float64(current)
		for _, g := range s.backtest(t, 0, 31, 60, "0.9", fmt.Sprint(p.Threshold)).Gains {
			if g.Currency == c.Currency {
				want -= g.GetGain()
			}
		}
		if math.Abs(p.Cost-want) > 1e-6 || p.Low != p.Cost {
			t.Errorf("got %v, want %v", p, want)
		}
	}
	if last := c.Points[len(c.Points)-1]; c.Best != 0.6 || last.Cost != current+5500 || last.Low != current-1200 {
		t.Errorf("got %v", c)
	}
}

func TestHeldOutEventsStandForStoppedOnes(t *testing.T) {
	s := &shop{}
	for i := range 301 {
		d := s.pay(i*day/10, 1000, "EUR", 0.95)
		if i%5 == 0 {
			d.Outcome, d.Rule, d.Stopped, d.Holdout = "approve", "", false, &appv1.Holdout{Rule: "likely", Weight: 5}
		}
		if i%10 == 0 {
			s.label("fraud", i*day/10+30*day)
		}
	}
	r := s.backtest(t, 0, 31, 70, "0.9", "0.99")
	const want = 150*300 - 151*2500
	if g := r.Gains[0]; g.Unknown != 0 || g.Estimated != 240 || math.Abs(g.GetGain()/want-1) > 0.05 {
		t.Errorf("got %v, want a gain of %d", g, want)
	}
	if !strings.Contains(fmt.Sprint(r.Warnings), "31 of 31 true labels took longer than 21d") {
		t.Errorf("got %q", r.Warnings)
	}
}

func TestGainLeavesOutTheTimeBeforeTheFirstTraining(t *testing.T) {
	s := &shop{}
	d := s.pay(0, 1000, "EUR", 0)
	d.Scores[0].Value, d.Untrained = nil, []string{"likely"}
	s.pay(30*day, 10000, "EUR", 0.6)
	s.label("fraud", 31*day)
	s.pay(60*day, 1000, "EUR", 0)
	r := s.backtest(t, 0, 61, 90, "0.9", "0.5")
	if len(r.Gains) != 1 || r.Gains[0].GetGain() != 11500 {
		t.Errorf("got %v, want one fraud and its fee per month", r.Gains)
	}
	wantDoubt(t, r, "since the first training counts, 30 of the 60 days")
}

func TestDeletingAModelsRuleCostsAsMuchAsDisablingIt(t *testing.T) {
	s := &shop{}
	d := s.pay(0, 1000, "EUR", 0)
	d.Scores[0].Value, d.Untrained = nil, []string{"likely"}
	s.pay(30*day, 10000, "EUR", 0.95).Stopped = false
	s.label("fraud", 31*day)
	s.pay(60*day, 1000, "EUR", 0)
	const rule = "      - {name: likely, when: risk >= 0.9, then: decline}\n"
	for _, edit := range [][]string{{"0.9", "1.0"}, {rule, ""}, {rule, "", "{count: pay}", "{count: pay, over: 1d}"}} {
		wantGain(t, s.backtest(t, 0, 61, 90, edit...), -11500, 0)
	}
}

func TestUnpricedGainIsUnknown(t *testing.T) {
	untrained, refunds := &shop{}, &shop{}
	d := untrained.pay(0, 1000, "EUR", 0)
	d.Scores[0].Value, d.Untrained = nil, []string{"likely"}
	refunds.pay(0, -1000, "EUR", 0.6)
	for want, r := range map[string]*appv1.BacktestReport{
		"may lose up to":                       smallShop().backtest(t, 0, 31, 60, "0.9", "0.99"),
		"an unknown effect in JPY":             smallShop().backtest(t, 0, 31, 60, "0.9", "0.2"),
		"a model that has scored no event":     untrained.backtest(t, 0, 1, 60, "0.9", "0.5"),
		"an unknown effect on 1 of the events": refunds.backtest(t, 0, 1, 60, "0.9", "0.5"),
	} {
		if !strings.Contains(r.Summary, want) || len(r.Gains) == 0 || !math.IsNaN(r.Gains[len(r.Gains)-1].Gain) {
			t.Errorf("got %q and %v, want %q and no gain", r.Summary, r.Gains, want)
		}
	}
}
