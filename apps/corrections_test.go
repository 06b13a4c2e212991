package apps_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
)

// corrected returns an app whose shops have some features, with pairs of old and new texts replaced.
func corrected(features string, edits ...string) string {
	return strings.NewReplacer(edits...).Replace(`
app: a
edition: 2
events:
  sale: {fields: {id: string, at: time, card: string, shop: string, cents: int}, id: id, time: at}
  news: {fields: {id: string, when: time, sale: string, bad: bool}, id: id, time: when}
labels: {failed: {of: sale, by: news.sale, value: bad}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop: {key: shop, features: {` + features + `}}
decide: {sale: {rules: [{name: large, when: cents > 1000, then: decline}]}}
`)
}

const (
	grossSum = "spent: {sum: sale.cents}"
	netSum   = "spent: {sum: sale.cents, unless: failed}"
	failures = "failures: {count: failed}"
)

// tell sends news of a sale, whose id is its minute.
func (r *rig) tell(minute, sale int, bad bool) {
	r.t.Helper()
	r.sendAs("news", true,
		fmt.Sprintf(`{"id":"%d","when":%d,"sale":"%d","bad":%t}`, minute, salesStart+60*minute, sale, bad))
}

func atMinute(minute int) *timestamppb.Timestamp {
	return timestamppb.New(time.Unix(int64(salesStart+60*minute), 0))
}

func TestRetractingAFailedSaleAfterTwoEdits(t *testing.T) {
	for _, owner := range []string{"card", "shop"} {
		runInBubble(t, owner, func(t *testing.T) {
			file := func(features string) string { return corrected(features, "time: at}", "time: at, owner: "+owner+"}") }
			r := newLabelRig(t, 2, file("spent: {sum: sale.cents, over: 1d}"))
			r.sendApart("sale", saleOf(1, "ada", "x", 900))
			r.tell(2, 1, true)
			r.change(file(grossSum))
			r.change(file(netSum))
			r.takeBack("sale", "1")
			r.wantExact(nil, "spent", "0")
		})
	}
}

func TestRetractionStaysInForce(t *testing.T) {
	file := corrected(grossSum, "key: card,", "key: card, ttl: 40d,")
	retract := func(r *rig) { r.takeBack("sale", "1") }
	edit := func(edits ...string) func(*rig) {
		return func(r *rig) { r.change(strings.NewReplacer(edits...).Replace(file)) }
	}
	expire := func(r *rig) {
		for id := range 2 {
			r.ahead.Add(int64(25 * 24 * time.Hour))
			r.sendApart("sale", saleOf(3+id, "bob", "y", 1))
		}
		r.must(erase.Cleaner{Service: r.Erase, Time: r.retentionTime}.Sweep(r.t.Context(), 1))
		if r.exists(app.EntityGrain("a/card/ada")) {
			r.t.Fatal("the owner has not expired")
		}
	}
	for name, steps := range map[string][]func(*rig){
		"erasure":        {retract, func(r *rig) { r.erase("card", "ada") }},
		"expiry":         {retract, expire},
		"moved key":      {retract, edit("shop: string", "shop: {type: string, from: till}")},
		"other key":      {edit("key: shop", "key: [shop, card]"), retract, edit()},
		"removed entity": {edit("  shop: {", "# "), retract, edit()},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 1, storingAll(file))
			for _, sale := range []string{saleOf(1, "ada", "x", 900), saleOf(2, "bob", "x", 5)} {
				r.sendApart("sale", strings.Replace(sale, "{", `{"till":"t",`, 1))
			}
			for _, step := range steps {
				step(r)
			}
			r.wantRows("SELECT shop_spent, iif(_incomplete IS NULL, 'false', 'true') FROM a_sale_features WHERE id = '2'",
				fmt.Sprintf("(0, '%t')", name == "expiry"))
		})
	}
}

func TestRetractedLabelCorrectsOnlyItsOwnKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, corrected(netSum))
		r.sendApart("sale", saleOf(1, "ada", "x", 10), saleOf(2, "bob", "y", 20))
		r.tell(3, 2, true)
		r.sendApart("sale", saleOf(4, "cy", "x", 1), saleOf(5, "cy", "y", 1))
		r.erase("card", "ada") // computing the row of her shop again would now change it
		r.takeBack("news", "3")
		r.wantRows("SELECT shop_spent FROM a_sale_features WHERE card = 'cy' ORDER BY id", "(10), (20)")
	})
}

func TestRollbackRestoresNoRetractedLabel(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		second := corrected(failures, "value: bad", "where: bad")
		r := newLabelRig(t, 2, corrected(failures))
		r.sendApart("sale", saleOf(1, "ada", "x", 1))
		r.tell(2, 1, true)
		r.change(second)
		r.change(corrected(failures))
		r.takeBack("news", "2")
		r.change(second)
		r.wantExact(nil, "failures", "0")
	})
}

func TestCorrectedPathOfALabelIsBackfilled(t *testing.T) {
	for field, wrong := range map[string]string{
		"sale: string":   "sale: {type: string, from: id}",
		"bad: bool":      "bad: {type: bool, from: worse}",
		"when: time":     "when: {type: time, from: date}",
		"id: string, at": "id: {type: string, from: card}, at",
	} {
		runInBubble(t, field, func(t *testing.T) {
			r := newLabelRig(t, 2, storingAll(corrected(failures, field, wrong)))
			r.sendApart("sale", saleOf(1, "ada", "x", 1))
			r.tell(2, 1, true)
			r.wantExact(atMinute(3), "failures", "0")
			r.change(corrected(failures))
			r.wantExact(atMinute(3), "failures", "1")
			r.change(corrected(failures, field, wrong))
			r.wantExact(atMinute(3), "failures", "0")
		})
	}
}

func TestNewsOfAnErasedSaleAdjustsASharedLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, corrected(grossSum))
		r.sendApart("sale", saleOf(1, "ada", "x", 1), saleOf(2, "ada", "x", 10), saleOf(3, "ada", "x", 100))
		r.tell(5, 2, true)
		r.change(corrected(netSum+", fees: {sum: sale.fee, unless: failed}",
			"entities:", "derive: {fee: cents * 2}\nentities:"))
		parts, err := r.Backfills.Parts(t.Context()) // the last round of supplied values
		r.must(err)
		for _, part := range parts {
			r.must(r.run(part, nil))
		}
		time.Sleep(app.Fence)
		r.erase("card", "ada")
		r.erase("card", "ada")
		r.wantExact(nil, "spent fees", "101 202")

		r.tell(6, 1, true)
		r.tell(7, 2, true)
		r.tell(4, 2, false)
		r.wantExact(nil, "spent fees", "100 200")
		r.tell(8, 2, false)
		r.takeBack("news", "6")
		r.wantExact(nil, "spent fees", "111 222")
		get, err := r.Grains.StartGet(t.Context(), app.CaseGrain("a/sale/3"))()
		r.must(err)
		if bytes.Contains(get.State, []byte("ada")) || r.exists(app.EntityGrain("a/card/ada")) {
			t.Error("the card has left a trace")
		}
	})
}

// Both lives of the card have a sale at seq 1, and the first label leaves that record in the node's cache.
func TestLabelFindsTheNextLifeOfAnErasedOwnerAfterAClockJump(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, corrected(failures, "labels: {", "labels: {fraud: {of: news}, "))
		r.sendApart("sale", saleOf(1, "ada", "y", 1))
		r.ahead.Add(int64(time.Hour))
		r.tell(2, 1, true)
		r.erase("card", "ada")
		r.sendApart("sale", saleOf(3, "ada", "x", 1))
		r.ahead.Add(int64(time.Hour))
		r.sendAs("news", false, `{"id":"4","sale":"3","bad":true}`)
		time.Sleep(12 * time.Minute)
		r.wantExact(nil, "failures", "1")
	})
}

func TestRemnantEnds(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"with its last entity": func(r *rig) { r.erase("shop", "x") },
		"by age": func(r *rig) {
			r.ahead.Add(int64(casekind.RemnantAge))
			r.sendApart("sale", saleOf(2, "bob", "y", 1))
			time.Sleep(time.Minute)
		},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 1, corrected(netSum))
			r.sendApart("sale", saleOf(1, "ada", "x", 1))
			r.erase("card", "ada")
			before := r.exists(app.CaseGrain("a/sale/1"))
			end(r)
			if after := r.exists(app.CaseGrain("a/sale/1")); !before || after {
				t.Errorf("the id grain exists before: %t, and after: %t", before, after)
			}
		})
	}
}

func TestStoppedSaleCountsFromItsFirstLabel(t *testing.T) {
	for _, later := range []int{0, 1100} { // the later sales put the first ones into a tile
		runInBubble(t, fmt.Sprint(later), func(t *testing.T) {
			r := newLabelRig(t, 1, corrected("risk: {rate: failed, over: 30d}"))
			r.sendApart("sale", saleOf(1, "ada", "x", 1), saleOf(2, "ada", "x", 5000))
			for i := range later {
				r.send(saleOf(100+i, "bob", "x", 1))
			}
			r.tell(3, 1, true)
			r.tell(30, 2, true)
			r.wantExact(atMinute(25), "risk", "1")
			r.tell(20, 2, false)
			for minute, want := range map[int]string{15: "1", 25: "0.5", 35: "1", 2000: fmt.Sprint(2 / float64(2+later))} {
				r.wantExact(atMinute(minute), "risk", want)
			}
			r.takeBack("news", "20")
			r.wantExact(atMinute(25), "risk", "1")
			r.takeBack("sale", "2")
			r.wantExact(atMinute(2000), "risk", fmt.Sprint(1/float64(1+later)))
		})
	}
}

func TestLabelWithoutAHashOfItsPaths(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		moved := corrected(netSum, "bad: bool", "bad: {type: bool, from: worse}")
		r := newOldRig(t, moved)
		for i, file := range []string{moved, corrected(netSum)} {
			res, err := r.tryApply(file)
			r.must(err)
			if res.Backfill != (i == 1) {
				t.Errorf("only the new path needs a backfill, but file %d got %v", i, res)
			}
		}
	})
}
