package backtest

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// steadyShop has a suspect payment of 30 EUR per hour. Every sixth is a fraud, which report may label.
func steadyShop(days int, report func(s *shop, at int)) *shop {
	s := &shop{}
	for at := 0; at < days*day; at += 60 {
		s.pay(at, 3000, "EUR", 0.6)
		if at%360 == 0 {
			report(s, at)
		}
	}
	return s
}

// steadyGain is what declining those payments gains per month.
const steadyGain = 120*4500 - 600*900

// delayed spreads the delays evenly over some days.
func delayed(least, most int) func(*shop, int) {
	return func(s *shop, at int) { s.label("fraud", at+least*day+at/360*7%11*(most-least)*day/10) }
}

func wantDoubt(t *testing.T, r *appv1.BacktestReport, part string) {
	t.Helper()
	if !strings.Contains(strings.Join(r.Doubts, "\n"), part) {
		t.Errorf("got %q with the doubts %q, want %q", r.Summary, r.Doubts, part)
	}
}

func wantGain(t *testing.T, r *appv1.BacktestReport, want, tolerance float64) {
	t.Helper()
	if g := r.Gains[0]; g.Unknown > 0 || math.Abs(g.GetGain()-want) > tolerance {
		t.Errorf("got %v, want a gain of %.0f", g, want)
	}
}

func wantTooEarly(t *testing.T, r *appv1.BacktestReport, reason string) {
	t.Helper()
	if !strings.HasPrefix(r.Summary, "It is too early") || r.Tested.Young > 0 || r.Gains[0].Estimated > 0 {
		t.Errorf("got %q and %v", r.Summary, r.Gains)
	}
	wantDoubt(t, r, reason)
}

func TestOnlyObservedAndStableDelaysGiveAnEstimate(t *testing.T) {
	changing := func(before, after func(*shop, int)) func(*shop, int) {
		return func(s *shop, at int) {
			if at < 50*day {
				before(s, at)
			} else {
				after(s, at)
			}
		}
	}
	for reason, report := range map[string]func(*shop, int){
		"only an assumed delay": func(s *shop, at int) { s.give("fraud", at+day, `"imported":true`) },
		"fewer than 10 mature": func(s *shop, at int) {
			if at%(10*day) == 0 {
				s.label("fraud", at+day)
			}
		},
		"arrive later":      changing(delayed(0, 4), delayed(4, 10)),
		"arrive sooner":     changing(delayed(10, 20), delayed(1, 5)),
		"fewer labels have": changing(delayed(0, 4), delayed(19, 20)),
	} {
		wantTooEarly(t, steadyShop(65, report).backtest(t, 55, 65, 65, "0.9", "0.5"), reason)
	}
	wantGain(t, steadyShop(65, delayed(2, 18)).backtest(t, 55, 65, 65, "0.9", "0.5"), steadyGain, 30000)
}

func TestOneEarlyLabelIsNoChangeOfTheDelays(t *testing.T) {
	s := steadyShop(65, func(s *shop, at int) {
		if at == 64*day {
			s.label("fraud", at+1)
		} else {
			delayed(8, 10)(s, at)
		}
	})
	wantGain(t, s.backtest(t, 55, 65, 65, "0.9", "0.5"), steadyGain, 60000)
}

// importedShop was imported on its day 60. Chargebacks take 15 days, and the file has 0 until then.
func importedShop() *shop {
	s := steadyShop(60, func(s *shop, at int) {
		if at < 45*day {
			s.give("fraud", at+day, `"imported":true`)
		}
	})
	for i := range s.events {
		e := &s.events[i]
		if e.Type == "pay" {
			e.RowLabels = []*pb.RowLabel{{Name: "fraud", Time: e.Arrived}}
		}
		e.History, e.Live, e.Arrived = true, false, minute(60*day)
	}
	return s
}

func TestMatureEventsStandForYoungOnesWithoutAnEstimate(t *testing.T) {
	r := importedShop().backtest(t, 0, 60, 60, "0.9", "0.5")
	wantGain(t, r, steadyGain, 10000)
	wantDoubt(t, r, "only the mature events count, 39 of the 60 days")
	wantDoubt(t, r, "only an assumed delay")
	wantTooEarly(t, importedShop().backtest(t, 35, 60, 60, "0.9", "0.5"), "only an assumed delay")

	attacked := importedShop()
	for i := range 4000 {
		attacked.pay(55*day+i, 3000, "EUR", 0.6)
	}
	wantTooEarly(t, attacked.backtest(t, 0, 60, 60, "0.9", "0.5"), "only an assumed delay")
}

func TestVerdictOnAFailedPaymentMovesNoMoney(t *testing.T) {
	s := &shop{}
	s.review(0)
	s.label("failed", 1)
	s.label("fraud", 60)
	r := s.backtest(t, 0, 1, 60, "90000", "900000")
	wantGain(t, r, 200, 0)
	for _, m := range r.Money {
		if m.Caught != 0 || m.Missed != 0 || r.Tested.Positive != 1 {
			t.Errorf("got %v of %v", m, r.Tested)
		}
	}
}

// review adds a payment of 1,000 EUR that went to a review.
func (s *shop) review(at int) {
	d := s.pay(at, 100000, "EUR", 0)
	d.Outcome, d.Rule = "review", "large"
}

func TestReviewIsPricedByItsVerdict(t *testing.T) {
	type value struct {
		at    int
		fraud bool
	}
	const fraud, sale = 100000 + 1500, 30000
	for name, c := range map[string]struct {
		labels       []value
		cost, missed float64
	}{
		"rejected":                   {[]value{{60, true}}, 200, 0},
		"released and charged back":  {[]value{{60, false}, {3 * day, true}}, 200 + fraud, 100000},
		"ignored and charged back":   {[]value{{10 * day, true}}, 200 + fraud, 100000},
		"rejected after a slip":      {[]value{{60, false}, {61, true}}, 200, 0},
		"rejected and found genuine": {[]value{{60, true}, {day, false}}, 200 + sale, 0},
	} {
		s, declining := &shop{}, 0.0
		s.review(0)
		for _, l := range c.labels {
			s.give("fraud", l.at, fmt.Sprint(`"value":`, l.fraud))
		}
		if !c.labels[len(c.labels)-1].fraud {
			declining = sale
		}
		r := s.backtest(t, 0, 1, 60, "then: review", "then: decline")
		if r.Gains[0].GetGain() != c.cost-declining || r.Money[0].Missed != c.missed {
			t.Errorf("%s: got %v and %v, want a cost of %v", name, r.Gains, r.Money[0], c.cost)
		}
	}
}

func TestFraudsThatRestOnVerdictsAreADoubt(t *testing.T) {
	s := &shop{}
	for _, verdict := range []bool{true, false} {
		s.review(0)
		s.give("fraud", 60, fmt.Sprint(`"value":`, verdict))
	}
	wantDoubt(t, s.backtest(t, 0, 1, 60, "90000", "900000"), "1 of the 2 changed events: fraud by a reviewer's verdict")
}

func TestNewReviewsMissAsManyFraudsAsEarlierOnes(t *testing.T) {
	s := &shop{}
	s.pay(0, 50000, "EUR", 0)
	s.label("fraud", 10*day)
	wantDoubt(t, s.backtest(t, 0, 1, 60, "90000", "40000"), "reviews are assumed to be right")
	for _, verdict := range []bool{true, true, true, false} {
		s.review(1)
		s.give("fraud", 60, fmt.Sprint(`"value":`, verdict))
		s.label("fraud", 10*day)
	}
	r := s.backtest(t, 0, 1, 60, "90000", "40000")
	wantGain(t, r, 0.75*51500-200, 1e-6)
	wantDoubt(t, r, "reviews have missed 1 of 4 frauds")
}

func TestStrayTimesDoNotChangeAMonth(t *testing.T) {
	const start = 1000
	for name, c := range map[string]struct {
		strays []int
		pause  int
	}{
		"none":               {},
		"days before":        {strays: []int{start - 3}},
		"years before":       {strays: []int{1, 300, 301, 700}},
		"later":              {strays: []int{start + 90}},
		"a gap in the range": {pause: 40},
	} {
		s := &shop{}
		for i := range 241 {
			s.pay((start+min(1, i/120)*c.pause)*day+i*60, 1000, "EUR", 0.6)
		}
		for _, at := range c.strays {
			s.pay(at*day, 1000, "EUR", 0)
		}
		r := s.backtest(t, 0, start+100, start+200, "0.9", "0.5")
		wantGain(t, r, -720*300, 2500)
		if (r.Doubts == nil) != (name == "none") {
			t.Errorf("%s: got %q", name, r.Doubts)
		}
	}
}

func TestListEntriesCountFromTheirOwnTime(t *testing.T) {
	a := draft(t, compared)
	events := decided(t, a, `"card":"a","value":90`, `"card":"a","value":90`, `"card":"b","value":90`,
		`"card":"c","value":90`)
	for i, rule := range map[int]string{1: "block_list", 2: "allow_list", 3: "block_list"} {
		d := events[i].Judgment.Decision
		d.Rule, d.Listed = rule, "card"
		if rule == "block_list" {
			d.Outcome = "decline"
		}
	}
	events[3].History = true
	lists := blockedCards("a", "c")
	if err := lists.Set(a.Active.Spec.Lists[0], []*appv1.ListRow{{Key: "a"}}); err != nil {
		t.Fatal(err)
	}
	edited := draft(t, strings.Replace(compared, "200.0", "100.0", 1))
	r := report(t, Query{App: edited, Active: a.Active, SpecOf: specOf(a), Lists: lists}, events)
	if got := summary(r.EditChanges); got != "approve>decline rule:large [p0 p3]" {
		t.Errorf("the edit changes %q", got)
	}
	if got := summary(r.OtherChanges); got != "decline>approve lists: [p3]" {
		t.Errorf("without the edit, %q changes", got)
	}
}

func TestNewRuleOnANamedListIsDoubted(t *testing.T) {
	file := draft(t, strings.NewReplacer("cents > 90000", "currency in lists.bad", "derive:",
		"lists: {bad: {type: string}}\nderive:").Replace(pricedApp))
	q := editOf(draft(t, pricedApp), file)
	q.Lists = plan.NewLists()
	if err := q.Lists.Set(file.Active.Spec.Lists[0], []*appv1.ListRow{{Key: "JPY"}}); err != nil {
		t.Fatal(err)
	}
	r := report(t, q, smallShop().events)
	wantDoubt(t, r, "1 of the events match today's rows of a named list")
}
