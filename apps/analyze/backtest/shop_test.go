package backtest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const simulatedApp = `
app: a
edition: 2
events:
  pay: {fields: {id: string, at: time, card: string, cents: int, risk: int}, id: id, time: at}
labels:
  fraud: {of: pay, otherwise: false, after: 60d, unless: failed}
  failed: {of: pay}
entities: {card: {key: card, features: {n: {count: pay}}}}
decide:
  pay:
    costs: {fee: 1500, margin: 0.3, review: 200}
    rules:
      - {name: medium, when: risk == 1, then: approve}
      - {name: high, when: risk == 2, then: review}
`

// simulatedEdits each give the payments of one risk another outcome.
var simulatedEdits = []struct {
	risk    int
	outcome string
}{{1, "decline"}, {1, "review"}, {2, "decline"}, {2, "approve"}}

var activeOutcomes = []string{"approve", "approve", "review"}

// payment has what a backtest cannot see. Its times are in minutes.
type payment struct {
	at, cents, risk int
	card            string
	// reported is the time of its chargeback, if it gets one.
	reported int
	// errs says that an analyst gives it the wrong verdict.
	fraud, fails, errs, blocked bool
}

// cost is written from the guide's table, and shares no code with the backtest.
func (p payment) cost(outcome string) (cost float64) {
	stops := outcome == "decline" || outcome == "review" && p.fraud != p.errs
	if outcome == "review" {
		cost = 200
	}
	switch {
	case p.fails:
	case p.fraud && !stops:
		cost += float64(p.cents) + 1500
	case !p.fraud && stops:
		cost += 0.3 * float64(p.cents)
	}
	return cost
}

// scenario has the days since a shop's import, and the days that chargebacks take before and after a change.
type scenario struct {
	name          string
	live          [2]int
	before, after [2]int
}

var scenarios = []scenario{
	{"stable delays", [2]int{100, 160}, [2]int{10, 55}, [2]int{10, 55}},
	{"a recent import", [2]int{0, 90}, [2]int{10, 55}, [2]int{10, 55}},
	{"growing delays", [2]int{100, 160}, [2]int{3, 25}, [2]int{25, 58}},
	{"shrinking delays", [2]int{100, 160}, [2]int{25, 58}, [2]int{3, 25}},
}

// simulatedShop imports its history with a fraud column, and then has analysts who review, err and block.
type simulatedShop struct {
	*rand.Rand
	scenario
	imported, changed, now int
	// withFalse says that the fraud column has no empty cells.
	withFalse bool
	payments  []payment
	events    []training.Event
	// blocks has the time from which each card is blocked.
	blocks map[string]int
}

func (s *simulatedShop) between(days [2]int) int { return days[0]*day + s.IntN((days[1]-days[0])*day) }

func simulate(seed uint64, c scenario) *simulatedShop {
	s := &simulatedShop{Rand: rand.New(rand.NewPCG(seed, 2)), scenario: c, imported: 120 * day, blocks: map[string]int{}}
	s.now = s.imported + s.between(c.live)
	s.changed, s.withFalse = s.now-s.between([2]int{5, 90}), s.IntN(2) == 0
	spacing := 40 + s.IntN(120)
	for at := 0; at < s.now; at += 1 + s.IntN(spacing) {
		s.pay(s.draw(at))
	}
	return s
}

// draw lets a stolen card pay again for about a month.
func (s *simulatedShop) draw(at int) payment {
	p := payment{at: at, risk: []int{0, 0, 0, 1, 2}[s.IntN(5)], cents: 1000 + int(5000*s.ExpFloat64())}
	p.card, p.fraud = fmt.Sprint("c", s.IntN(5000)), s.Float64() < []float64{0.02, 0.25, 0.3}[p.risk]
	p.fails, p.errs = s.Float64() < 0.05, s.Float64() < 0.01
	if p.fraud {
		p.card, p.cents = fmt.Sprint("stolen", at/(30*day), "-", s.IntN(150)), p.cents*3/2
		p.fails, p.errs = s.Float64() < 0.3, s.Float64() < 0.25
	}
	p.reported = at + s.between(s.before)
	if at >= s.changed {
		p.reported = at + s.between(s.after)
	}
	since, listed := s.blocks[p.card]
	p.blocked = listed && since <= at
	return p
}

func (s *simulatedShop) pay(p payment) {
	id, history := fmt.Sprint("p", len(s.payments)), p.at < s.imported
	s.payments = append(s.payments, p)
	d := &appv1.Decision{Id: id, Version: 1, Outcome: activeOutcomes[p.risk], Rule: []string{"", "medium", "high"}[p.risk]}
	if p.blocked {
		d.Outcome, d.Rule, d.Listed, d.Stopped = "decline", "block_list", "card", true
	}
	e := training.Event{Type: "pay", History: history, Live: !history, Judgment: &pb.Judgment{Decision: d},
		JSON: fmt.Sprintf(`{"id":%q,"at":%d,"card":%q,"cents":%d,"risk":%d}`, id, minute(p.at)/1e6, p.card, p.cents, p.risk)}
	if history && s.withFalse && !p.fails && !(p.fraud && p.reported < s.imported) {
		e.RowLabels = []*pb.RowLabel{{Name: "fraud", Time: minute(min(p.at+10*day, s.imported))}}
	}
	s.add(e, p.at)
	if p.blocked {
		return
	}
	if p.fails {
		s.label("failed", id, true, p.at, history)
	}
	stopped := !history && d.Outcome == "review" && s.review(id, p)
	if p.fraud && !p.fails && !stopped {
		s.chargeBack(id, p)
	}
}

// review reports whether the analyst rejects a payment. Some cases are dismissed without a label.
func (s *simulatedShop) review(id string, p payment) (rejects bool) {
	at, rejects := p.at+10+s.IntN(day), p.fraud != p.errs
	if rejects || s.IntN(5) > 0 {
		s.label("fraud", id, rejects, at, false)
	}
	if rejects {
		s.block(p.card, at)
	}
	return rejects
}

func (s *simulatedShop) chargeBack(id string, p payment) {
	if p.reported < s.imported {
		s.label("fraud", id, true, min(p.at+10*day, s.imported), true)
		return
	}
	s.label("fraud", id, true, p.reported, false)
	s.block(p.card, p.reported)
}

func (s *simulatedShop) block(card string, at int) {
	if since, listed := s.blocks[card]; at <= s.now && (!listed || at < since) {
		s.blocks[card] = at
	}
}

func (s *simulatedShop) label(name, id string, value bool, at int, imported bool) {
	s.add(training.Event{Type: name + "_label", History: imported,
		JSON: fmt.Sprintf(`{"id":%q,"at":%d,"value":%t,"imported":%t}`, id, minute(at)/1e6, value, imported)}, at)
}

func (s *simulatedShop) add(e training.Event, at int) {
	if at <= s.now {
		e.Arrived, e.Seq = minute(max(at, s.imported)), uint64(len(s.events))
		s.events = append(s.events, e)
	}
}

// backtest tests a random edit on a random range, and also returns its true gain per month on that whole range.
func (s *simulatedShop) backtest(t *testing.T) (_ *appv1.BacktestReport, truth float64) {
	edit, from := simulatedEdits[s.IntN(len(simulatedEdits))], max(0, s.now-[]int{14, 30, 120, 365}[s.IntN(4)]*day)
	for _, p := range s.payments {
		if p.at >= from && p.risk == edit.risk && !p.blocked {
			truth += (p.cost(activeOutcomes[p.risk]) - p.cost(edit.outcome)) * 30 * day / float64(s.now-from)
		}
	}
	rule := fmt.Sprintf("%d, then: ", edit.risk)
	file := strings.Replace(simulatedApp, rule+activeOutcomes[edit.risk], rule+edit.outcome, 1)
	q := editOf(draft(t, simulatedApp), draft(t, file))
	q.From, q.Lists = minute(from), blockedCards(slices.Sorted(maps.Keys(s.blocks))...)
	return report(t, q, s.events), truth
}

func blockedCards(cards ...string) *plan.Lists {
	return plan.ListsAt(&pb.Lists{Lists: []*pb.ListedKeys{{Name: "card", Keys: cards,
		Blocked: slices.Repeat([]bool{true}, len(cards)), Until: make([]int64, len(cards))}}}, 0)
}

// checkShops checks that some percentage of the intervals cover the truth, and that stable delays get as many.
func checkShops(t *testing.T, seeds, percent int) {
	for i, c := range scenarios {
		var given, covered, wrongSigns, bounded int
		for seed := range uint64(seeds) {
			r, truth := simulate(seed+uint64(1000*i), c).backtest(t)
			g := r.Gains[0]
			covers := g.GetLow() <= truth && truth <= g.GetHigh()
			switch {
			case g.Unknown == 0 && covers:
				covered++
				fallthrough
			case g.Unknown == 0:
				given++
			case covers:
				bounded++
			}
			if g.GetLow() > 0 && truth < 0 || g.GetHigh() < 0 && truth > 0 {
				wrongSigns++
			}
			if !covers || i == 0 && g.Unknown > 0 {
				t.Logf("%s, seed %d: the truth is %.0f, got %v: %s %q", c.name, seed, truth, g, r.Summary, r.Doubts)
			}
		}
		t.Logf("%s: %d of %d backtests give an interval, and %d of those cover the truth; so do %d of the %d bounds; "+
			"%d have the wrong sign", c.name, given, seeds, covered, bounded, seeds-given, wrongSigns)
		if 100*covered < percent*given || 100*bounded < percent*(seeds-given) || i == 0 && 100*given < percent*seeds {
			t.Errorf("%s: want %d%%", c.name, percent)
		}
	}
}

func TestIntervalsCoverTheTruthOfAFewShops(t *testing.T) {
	t.Parallel()
	checkShops(t, 5, 65)
}

func TestIntervalsCoverTheTruthOf100Shops(t *testing.T) {
	t.Parallel()
	checkShops(t, 100, 90)
}
