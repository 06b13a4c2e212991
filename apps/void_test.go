package apps_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const withUnless = `
app: a
edition: 2
events:
  sale: {id: id, time: at, fields: {id: string, at: time, card: string, shop: string, cents: int}}
  result: {id: id, time: at, fields: {id: string, at: time, sale: string, ok: bool}}
  dispute: {id: id, time: at, fields: {id: string, at: time, sale: string, lost: bool}}
labels:
  fraud: {of: sale, by: dispute.sale, value: lost, otherwise: false, after: 2d, unless: failed}
  failed: {of: sale, by: result.sale, value: "!ok"}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop: {key: shop, features: {risk: {rate: fraud}, run: {streak: fraud}}}
models: {own: {learn: fraud, inputs: [cents]}}
decide: {sale: {rules: [{name: large, when: cents > 900, then: decline}, {name: small, when: cents < 20, then: look}]}}
`

// withoutUnless renames the label failed, which a learnt label would take as its unless.
var withoutUnless = strings.NewReplacer(", unless: failed", "", "  failed:", "  refused:").Replace(withUnless)

func timedSale(id, at, cents int) string {
	return fmt.Sprintf(`{"id":"%d","at":%d,"card":"%d","shop":"s","cents":%d}`, id, at, id%7, cents)
}

// newsOf returns a result or a dispute.
func newsOf(id, sale, at int, bad bool) string {
	return fmt.Sprintf(`{"id":"%d","sale":"%d","at":%d,"ok":%t,"lost":%t}`, id, sale, at, !bad, bad)
}

// wantTrainingSetsCounts compares the statistics of the only version, and the trainer, with the training set.
func (r *rig) wantTrainingSetsCounts() {
	r.t.Helper()
	time.Sleep(time.Second)
	res, err := r.Monitor.Stats(r.t.Context(), &appv1.GetAppStatsRequest{App: "a"})
	r.must(err)
	const awaits = "fraud IS NULL AND NOT stopped AND failed IS NOT 1"
	d := res.Decisions[0]
	for where, hits := range map[string]*appv1.Hits{"true": d.Total, "cents > 900": d.Rules[0].Matched,
		"cents < 20": d.Rules[1].Decided, "cents = 50": d.Outcomes[0].Hits} {
		l := hits.Labels[0]
		r.wantRows("SELECT sum(fraud IS 1), sum(fraud IS 0), sum("+awaits+") FROM a_sale_features WHERE "+where,
			fmt.Sprintf("(%d, %d, %d)", l.Positives, l.Negatives+l.Matured, l.Immature))
	}
	sample := r.trainer().Sample
	unlabelled := slices.DeleteFunc(sample.Charges, func(e *fraudv1.Example) bool { return e.Label != 0 })
	r.wantRows("SELECT sum(fraud IS 1), sum(_fraud_time IS NULL AND NOT stopped AND failed IS NOT 1) FROM a_sale_features",
		fmt.Sprintf("(%d, %d)", len(sample.Frauds), len(unlabelled)))
}

func TestCountsAndTrainerAgreeWithTheTrainingSet(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const sales, day = 60, 86400
		r, random := newLabelRig(t, 2, withUnless), rand.New(rand.NewPCG(1, 1))
		var events [][3]string
		for id := range 3 * sales {
			sale := id
			if id >= sales {
				sale = random.IntN(sales)
			}
			at := (salesStart/day+sale/10)*day + day/2
			event, text := "sale", timedSale(id, at, []int{10, 50, 50, 999}[id%4])
			if id >= sales {
				event, text = []string{"result", "result", "result", "dispute"}[id%4], newsOf(id, sale, at+id, id%3 > 0)
			}
			events = append(events, [3]string{event, fmt.Sprint(id), text})
		}
		random.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
		for _, e := range events {
			r.sendAs(e[0], true, e[2])
		}
		// The data ends with this label, at midnight, so that whole days are mature.
		r.sendAs("dispute", true, newsOf(999, 0, (salesStart/day+6)*day, true))
		r.wantTrainingSetsCounts()
		for _, e := range events[:50] {
			r.takeBack(e[0], e[1])
		}
		r.wantTrainingSetsCounts()
	})
}

func TestAddingUnlessCoversExpiredCases(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, withoutUnless)
		for id, news := range []string{"dispute", "result", "result", "dispute"} {
			r.sendAs("sale", true, timedSale(id, salesStart+id, 50))
			r.sendAs(news, true, newsOf(id, id, salesStart+id, true))
		}
		r.expire(app.CaseKind, "a/sale/1")
		for i, source := range []string{withUnless, withoutUnless, withUnless} {
			r.change(source)
			time.Sleep(app.Fence)
			if got, want := r.featuresOf("shop", "s"), []string{"1 2", "0.5 1"}[i%2]; got != want {
				t.Errorf("after edit %d, the rate and the streak are %s, want %s", i, got, want)
			}
		}
	})
}

func TestModelDoesNotLearnFailuresAsGenuine(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, withoutUnless)
		events := map[string][]string{}
		for id := range 600 { // a small sale either fails or is disputed
			at, news := salesStart+3600*id, "result"
			events["sale"] = append(events["sale"], timedSale(id, at, []int{10, 50}[id%2]))
			if id%10 == 0 {
				news = "dispute"
			}
			if id%2 == 0 {
				events[news] = append(events[news], newsOf(id, id, at+60, true))
			}
		}
		for _, event := range []string{"sale", "result", "dispute"} {
			r.sendHistory(event, events[event]...)
		}
		r.wantSmallSalesToScore(0.1, 0.3)
		r.change(withUnless)
		r.wantSmallSalesToScore(0.9, 1)
	})
}

// wantSmallSalesToScore checks the live model, and the one that a backtest trains.
func (r *rig) wantSmallSalesToScore(least, most float64) {
	r.t.Helper()
	time.Sleep(time.Minute)
	ctx, a := r.t.Context(), r.app().App
	res, err := r.Reads.Preview(ctx, &appv1.PreviewEventRequest{App: "a", Event: "sale", Json: `{"cents":10}`})
	r.must(err)
	live, tested := res.Decision.Scores[0].GetValue(), 0.0
	events := (&differential{rig: r}).history().Events(ctx)
	for result, err := range backtest.Run(ctx, backtest.Query{App: a, Event: a.Event("sale")}, events) {
		r.must(err)
		if result.ID == "598" {
			tested = result.Decision.Scores[0].GetValue()
		}
	}
	if min(live, tested) < least || max(live, tested) > most {
		r.t.Errorf("a small sale scores %v live and %v in a backtest, want %v to %v: %v", live, tested, least, most,
			r.trainings())
	}
}
