package apps_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const checkout = `
app: a
edition: 2
events:
  sale: {fields: {id: string, at: time, card: string, shop: string, cents: int, rate: double, agent: string},
    id: id, time: at}
labels: {fraud: {of: sale, otherwise: false}}
entities:
  card:
    key: card
    features:
      n: {count: sale, over: 1h}
      spent: {sum: sale.cents, over: 1d}
      rates: {sum: sale.rate}
      idle: {since_last: sale}
      agent: {last: sale.agent}
  shop: {key: shop, features: {n: {count: sale}, risk: {rate: fraud}, streak: {streak: fraud}}}
derive:
  switched: agent != card.agent
decide:
  sale:
    rules:
      - {name: limit, when: card.spent + cents > 1000, then: decline}
      - {name: burst, when: card.n >= 3, then: decline}
      - {name: switch, when: has(card.agent) && agent != card.agent, then: review}
`

func (r *rig) decide(event string) *appv1.Decision {
	r.t.Helper()
	return r.sendAs("sale", true, event).Decisions[0]
}

func (r *rig) sendHistory(event string, events ...string) *appv1.SendEventsResponse {
	r.t.Helper()
	req := &appv1.SendEventsRequest{App: "a", Event: event, Events: events, WaitAll: true, History: true}
	res, err := r.Send(r.t.Context(), req)
	r.must(err)
	return res
}

// A stored version keeps the sums of its edition, but its limits look ahead in either.
func TestEditionsOfACheckout(t *testing.T) {
	t.Parallel()
	for edition, want := range map[uint32]string{
		1: "first payment: approve, failed [limit]; burst saw [0 1 2 3 4], idle <nil>",
		2: "first payment: decline, failed []; burst saw [0 1 2 3 4], idle 0",
	} {
		runInBubble(t, fmt.Sprint(edition), func(t *testing.T) {
			r := newReleasedRig(t, 2, checkout, edition)
			first := r.decide(saleOf(0, "new", "s", 900_000))
			var seen []any
			var idle any
			for i := range 5 {
				d := r.decide(fmt.Sprintf(`{"id":"b%d","card":"c","cents":1,"at":%d}`, i, salesStart-i))
				seen = append(seen, testapp.FeaturesOf(d)["card.n"])
				idle = testapp.FeaturesOf(d)["card.idle"]
			}
			got := fmt.Sprintf("first payment: %s, failed %v; burst saw %v, idle %v", first.Outcome, first.Failed, seen, idle)
			if got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}

// Rules read card.n and card.spent, which look ahead by their windows. shop.n looks ahead by 5 minutes.
func TestOnlyLiveDecisionsLookAhead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, checkout)
		r.sendAs("sale", true, saleOf(5, "c", "s", 1), saleOf(6, "c", "s", 1), saleOf(90, "c", "s", 1)) // in minutes
		late := saleOf(0, "c", "s", 1)
		preview, err := r.Reads.Preview(t.Context(), &appv1.PreviewEventRequest{App: "a", Event: "sale", Json: late})
		r.must(err)
		if got := plan.FromProto(preview.Row.Values[0]); got != int64(2) {
			t.Errorf("a preview saw %v events, want 2", got)
		}
		seen := testapp.FeaturesOf(r.decide(late))
		if seen["shop.n"] != int64(1) || seen["card.n"] != int64(2) || seen["card.spent"] != int64(3) {
			t.Errorf("a late event saw %v, want 1 event in shop.n, 2 in card.n and 3 in card.spent", seen)
		}
		if got := testapp.FeaturesOf(r.sendHistory("sale", saleOf(4, "c", "s", 1)).Decisions[0]); got["card.n"] != int64(1) {
			t.Errorf("history saw %v events, want only the earlier one", got["card.n"])
		}
	})
}

func TestCutValuesFailTheirRules(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, checkout)
		send := func(id int, card, agent string) *appv1.Decision {
			return r.decide(fmt.Sprintf(`{"id":"%d","card":%q,"cents":1,"rate":1e308,"agent":%q}`, id, card, agent))
		}
		cut := func(d *appv1.Decision) (names []string) {
			for _, i := range d.Row.Cut {
				if slices.Contains(d.Row.Incomplete, i) {
					names = append(names, d.Features[i])
				}
			}
			return names
		}
		longest := strings.Repeat("x", 256)
		send(1, "fits", longest)
		if d := send(2, "fits", longest); d.Outcome != "approve" || d.Failed != nil || cut(d) != nil {
			t.Errorf("a text that fits: %v", d)
		}
		send(3, "long", longest+"y")
		send(4, "long", longest+"y")
		d := send(5, "long", longest+"y")
		got := fmt.Sprint(d.Outcome, d.Failed, cut(d))
		if want := "approve[switch] [card.rates card.agent switched]"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if d := send(6, "long", "short"); d.Failed != nil || testapp.FeaturesOf(d)["switched"] != true {
			t.Errorf("a text with another start: %v", d)
		}
	})
}

func TestNewPathIsReadDuringItsBackfill(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, checkout)
		r.decide(saleOf(0, "c", "s", 600))
		r.apply(strings.NewReplacer("card: string", "card: {type: string, from: [method.card, card], required: false}",
			"cents: int", "cents: {type: int, from: [amount, cents], required: false}, other: string").Replace(checkout))
		d := r.decide(fmt.Sprintf(`{"id":"1","at":%d,"method":{"card":"c"},"amount":600}`, salesStart+1))
		if d.Rule != "limit" || d.Version != 1 {
			t.Errorf("got %v, want a decline by version 1", d)
		}
		_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale", Events: []string{`{"other":"x"}`}})
		if !strings.Contains(fmt.Sprint(err), "until the backfill has ended") {
			t.Errorf("an event that version 1 cannot read: got %v", err)
		}
		r.fill(nil)
		if got := testapp.FeaturesOf(r.decide(saleOf(2, "c", "s", 1))); got["card.spent"] != int64(1200) {
			t.Errorf("after the backfill: got %v", got)
		}
	})
}

func TestRetryWithEqualValuesGetsTheFirstDecision(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, storingAll(checkout))
		first := r.decide(`{"id":"1","card":"c","cents":600,"note":{"a":1,"b":2}}`)
		r.sendHistory("sale", `{"at":"2023-11-14T22:13:20Z","card":"d","cents":5,"id":"2"}`)
		res := r.sendAs("sale", true,
			`{ "note": {"b": 2, "a": 1}, "cents": "600", "card": "c", "id": 1 }`,
			`{"id":"2","at":1700000000000,"card":"d","cents":5}`,
			`{"id":"1","card":"c","cents":601,"note":{"a":1,"b":2}}`,
			`{"id":"1","card":"c","cents":600,"note":{"a":1,"b":3}}`,
			`{"id":"3","card":"e","cents":5}`,
			`{"cents":5,"card":"e","id":"3"}`)
		if got := fmt.Sprint(res.Accepted, res.Duplicates, res.Conflicts); got != "1 [0 1 5] [2 3]" {
			t.Errorf("accepted, duplicates and conflicts: %s", got)
		}
		if got := res.Decisions[0]; got.String() != first.String() {
			t.Errorf("the retry got %v, want %v", got, first)
		}
		results, err := r.Ingest.DeliverInOrder(t.Context(), "a",
			[]ordered.Event{{Type: "sale", JSON: `{"card":"e","id":"3","cents":5}`, FallbackID: "m"}})
		if err != nil || !results[0].Duplicate {
			t.Errorf("a delivered retry got %v, %v", results, err)
		}
	})
}

func TestStoppedEventCountsOnlyOnceItHasALabel(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 4, checkout)
		label := func(id int, value bool) {
			r.sendAs("fraud_label", true, fmt.Sprintf(`{"id":"%d","value":%t}`, id, value))
		}
		want := func(step string, features map[string]any) {
			t.Helper()
			names := slices.Sorted(maps.Keys(features))
			res, err := r.Reads.Features(t.Context(),
				&appv1.GetFeaturesRequest{App: "a", Entity: "shop", Keys: []string{"s"}, Features: names})
			r.must(err)
			for i, name := range names {
				if got := plan.FromProto(res.Rows[0].Values[i]); got != features[name] {
					t.Errorf("%s: %s is %v, want %v", step, name, got, features[name])
				}
			}
		}
		label(4, false) // before its event
		for id, cents := range []int{1, 5000, 1, 5000, 5000, 5000} {
			if d := r.decide(saleOf(id, id, "s", cents)); d.Stopped != (cents > 1000) {
				t.Errorf("sale %d: %v", id, d)
			}
		}
		label(0, true)
		label(2, true)
		want("with one reviewed decline", map[string]any{"n": int64(6), "risk": 2.0 / 3, "streak": int64(2)})
		label(3, true)
		want("with a declined fraud", map[string]any{"risk": 3.0 / 4, "streak": int64(3)})
		label(3, false)
		label(4, true)
		label(4, false)
		want("after corrections", map[string]any{"risk": 2.0 / 4})
		if d := r.sendHistory("sale", saleOf(6, 6, "s", 5000)).Decisions[0]; d.Outcome != "decline" || d.Stopped {
			t.Errorf("history: %v", d)
		}
		want("with history", map[string]any{"risk": 2.0 / 5})

		r.apply(strings.Replace(checkout, "risk: {", "again: {rate: fraud, where: cents > 0}, risk: {", 1))
		r.fill(nil)
		want("after a backfill", map[string]any{"risk": 2.0 / 5, "again": 2.0 / 5})

		r.apply(strings.NewReplacer("labels: {fraud: {of: sale, otherwise: false}}", "",
			", risk: {rate: fraud}, streak: {streak: fraud}", "").Replace(checkout))
		r.apply(checkout)
		r.fill(nil)
		want("after the label was added again", map[string]any{"risk": 2.0 / 5})
	})
}

func TestLabelOfAStoppedEventReachesAKeyWithoutOtherFeatures(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, strings.Replace(checkout, "{n: {count: sale}, risk", "{risk", 1))
		r.decide(saleOf(0, "c", "s", 5000))
		r.sendAs("fraud_label", true, `{"id":"0"}`)
		r.want("risk", 1.0, "s")
	})
}

func TestReportedLabelBeatsAnImportedOne(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, checkout)
		labelOf := func(id int, value bool, ago time.Duration, imported bool) string {
			return fmt.Sprintf(`{"id":"%d","value":%t,"at":%d,"imported":%t}`, id, value, r.Now().Add(-ago).Unix(), imported)
		}
		r.sendHistory("sale", saleOf(0, 0, "s", 1), saleOf(1, 1, "s", 1), saleOf(2, 2, "s", 1))
		r.sendHistory("fraud_label", labelOf(0, false, 0, true), labelOf(2, false, time.Hour, true))
		r.sendAs("fraud_label", true, labelOf(0, true, time.Hour, false), labelOf(1, true, time.Hour, false))
		r.sendHistory("fraud_label", labelOf(1, false, 0, true), labelOf(2, true, 0, true))
		r.want("risk", 1.0, "s")
	})
}

// batchSizes notes the size of each batch, and the most batches that were on their way at once.
type batchSizes struct {
	routing.Router
	sizes      []int
	open, most atomic.Int64
}

func (r *batchSizes) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	r.sizes = append(r.sizes, len(b.Events))
	r.most.Store(max(r.most.Load(), r.open.Add(1)))
	done := b.Done
	b.Done = func(b *actors.Batch) {
		r.open.Add(-1)
		done(b)
	}
	return r.Router.Publish(ctx, shard, b, wait)
}

func TestCostlyEventsLeaveRoomForOtherTurns(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const pattern = `      - {name: bot, when: "agent.matches('^[a-z]{1,900}x$')", then: review}`
		r := newLabelRig(t, 1, checkout+pattern)
		send := func(prefix, agent string, waitAll bool) *batchSizes {
			req := &appv1.SendEventsRequest{App: "a", Event: "sale", WaitAll: waitAll}
			for i := range 100 {
				req.Events = append(req.Events, fmt.Sprintf(`{"id":"%s%d","card":"%[1]s","cents":0,"agent":%[3]q}`,
					prefix, i, agent))
			}
			b, err := r.Ingest.Prepare(t.Context(), req)
			r.must(err)
			router := &batchSizes{Router: r.node.Router()}
			b.Start(t.Context(), router, false)
			res, err := b.Wait(t.Context())
			r.must(err)
			for i, d := range res.Decisions {
				if seen := testapp.FeaturesOf(d)["card.n"]; d.Id != fmt.Sprint(prefix, i) || seen != int64(i) {
					t.Fatalf("the decision %d has the id %s and saw %v events", i, d.Id, seen)
				}
			}
			return router
		}
		if got := send("short", "curl", false); len(got.sizes) != 1 {
			t.Errorf("ordinary events went in the batches %v", got.sizes)
		}
		for _, waitAll := range []bool{false, true} {
			got := send(fmt.Sprint("long", waitAll), strings.Repeat("a", 4000), waitAll)
			if slices.Max(got.sizes) > 10 || got.most.Load() != 1 {
				t.Errorf("costly events went in the batches %v, up to %d at once", got.sizes, got.most.Load())
			}
		}
	})
}
