package apps_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func orderApp(shopFeatures string) string {
	return `
app: a
edition: 2
events:
  sale: {id: id, time: at, fields: {id: string, at: time, card: string, shop: string, cents: int}}
  login: {id: id, time: at, fields: {id: string, at: time, card: string}}
entities:
  card: {key: card, features: {n: {count: sale, over: 1h}, logins: {count: login, over: 1h}}}
  shop: {key: shop, features: {n: {count: sale, over: 2h}, frauds: {count: fraud}, ` + shopFeatures + `}}
labels: {fraud: {of: sale, otherwise: false}}
decide:
  sale: {rules: [{name: many, when: card.n >= 3, then: review}]}
`
}

func TestExportDoesNotDependOnTheOrderOfLoading(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		type load struct{ event, json string }
		var loads []load
		for id := range 24 {
			at := salesStart + 60*id
			loads = append(loads, load{"sale", saleOf(id, id%2, "x", 1)},
				[]load{{"login", fmt.Sprintf(`{"id":%d,"at":%d,"card":"1"}`, id, at+1)},
					{"fraud_label", fmt.Sprintf(`{"id":%d,"at":%d,"value":true}`, id, at+1)}}[id%2])
		}
		export := func(live bool, loads []load) (rows []string, revision uint32) {
			r := newLabelRig(t, 2, orderApp(""))
			if live {
				r.decide(`{"id":"live","card":"1","shop":"x"}`)
			}
			for _, l := range loads {
				r.sendHistory(l.event, l.json)
			}
			order, err := entities.HistoryOrder(t.Context(), r.Grains, "a")
			r.must(err)
			const query = "SELECT id, card_n, card_logins, shop_n, shop_frauds FROM a_sale_features WHERE id != 'live'"
			return r.querier().rows(query), order.Revision
		}
		want, revision := export(false, loads)
		if revision != 0 {
			t.Error("history that came in order is computed again")
		}
		shuffled, salesFirst := slices.Clone(loads), slices.Clone(loads)
		random := rand.New(rand.NewPCG(1, 1))
		random.Shuffle(len(loads), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
		slices.SortStableFunc(salesFirst, func(a, b load) int { return strings.Compare(b.event, a.event) })
		for name, order := range map[string][]load{"after live": loads, "shuffled": shuffled, "by type": salesFirst} {
			if got, _ := export(name == "after live", order); !slices.Equal(got, want) {
				t.Errorf("%s:\n got %v\nwant %v", name, got, want)
			}
		}
	})
}

func TestLateLiveEventGetsItsFeatures(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, orderApp(""))
		seen := func(ids ...int) (counts []any) {
			var sales []string
			for _, id := range ids {
				sales = append(sales, saleOf(id, "ada", "x", 1))
			}
			for _, d := range r.sendAs("sale", false, sales...).Decisions {
				if len(d.Row.Incomplete) > 0 {
					t.Errorf("the decision %v is incomplete", d)
				}
				counts = append(counts, plan.FromProto(d.Row.Values[slices.Index(d.Features, "shop.n")]))
			}
			time.Sleep(time.Second)
			return counts
		}
		seen(0)
		r.decide(`{"id":"live","card":"ada","shop":"x"}`)
		if got := fmt.Sprint(seen(1), seen(2, 3), seen(3, 4)); got != "[1] [2 3] [3 4]" {
			t.Errorf("the late sales have seen %s earlier ones", got)
		}
		r.change(orderApp("m: {count: sale, over: 1h}"))
		r.wantRows("SELECT group_concat(shop_m) FROM a_sale_features WHERE id IN ('1', '2', '4')", "('1,2,4')")
	})
}

func TestLateEventGetsTheLastValueOfItsTime(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, orderApp("previous: {last: sale.cents}"))
		var d *appv1.Decision
		for cents, age := range []int64{72 * 3600, 0, 600} {
			d = r.decide(fmt.Sprintf(`{"id":%d,"at":%d,"shop":"x","cents":%[1]d}`, cents+1, r.Now().Unix()-age))
		}
		if got := plan.FromProto(d.Row.Values[slices.Index(d.Features, "shop.previous")]); got != int64(1) {
			t.Errorf("got %v in %v", got, d)
		}
	})
}

func TestImportOrdersItsOwnFiles(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, orderApp(""))
		load := func(importID, event, json string) uint32 {
			_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: event, Events: []string{json},
				History: true, WaitAll: true, FromFile: true, ImportId: importID})
			r.must(err)
			order, err := entities.HistoryOrder(t.Context(), r.Grains, "a")
			r.must(err)
			return order.Revision
		}
		login := func(id int) string { return fmt.Sprintf(`{"id":%d,"at":%d,"card":"%[1]d"}`, id, salesStart) }
		load("first", "sale", saleOf(1, 1, "x", 1))
		if own, other := load("first", "login", login(2)), load("second", "login", login(1)); own != 0 || other != 1 {
			t.Errorf("got the revisions %d and %d, want 0 and 1", own, other)
		}
	})
}

func TestBackfillBreaksTiesAsLiveEventsDo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const picks = "%[1]sfirst: {first: sale.card%[2]s}, %[1]slast: {last: sale.card%[2]s}, " +
			"%[1]slist: {last: sale.cents, n: 3%[2]s}"
		live := fmt.Sprintf(picks, "live_", "")
		r := newLabelRig(t, 4, orderApp(live))
		id := 0
		sell := func(days, count int) {
			for shop := range 10 {
				for range count {
					id++
					r.decide(fmt.Sprintf(`{"id":%d,"at":%d,"card":"%[1]d","shop":"%[3]d","cents":%d}`, id,
						salesStart+days*24*3600, shop, 1+id%2))
				}
			}
		}
		sell(0, 3) // these are summarized
		sell(9, 4)
		r.apply(orderApp(live + ", " + fmt.Sprintf(picks, "added_", ", where: cents > 0")))
		sell(9, 1) // these precede the backfill at their shops
		r.fill(nil)
		r.wantRows("SELECT sum(live_first = added_first), sum(live_last = added_last), sum(live_list = added_list) "+
			"FROM a_shop", "(10, 10, 10)")
	})
}
