package apps_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const shopRecords = `
app: a
edition: 2
events:
  record:
    id: id
    time: at
    replaces: true
    fields: {id: string, at: time, card: string, shop: string, stock: int, tags: [string]}
  home: {fields: {card: string}}
entities:
  card: {key: card, features: {n: {count: record}}}
  shop:
    key: shop
    features:
      n: {count: record}
      stock: {last: record.stock}
      tags: {last: record.tags}
      kinds: {distinct: record.tags}
rank: {home: {each: shop, from: request}}`

type shopRecord struct {
	ID       string   `json:"id"`
	At       int64    `json:"at"`
	Card     string   `json:"card"`
	Shop     string   `json:"shop"`
	Stock    any      `json:"stock,omitempty"`
	Tags     []string `json:"tags"`
	Delisted bool     `json:"delisted,omitempty"`
}

// sendRecord sends a random record of the shop x. Many have equal times and values, and the early ones are summarized.
func (r *rig) sendRecord(pick func(int) int, id int, delisted bool) shopRecord {
	record := shopRecord{ID: fmt.Sprint(id), At: int64(salesStart + 60*weekOfSales*pick(3)), Card: "ada", Shop: "x",
		Stock: []any{nil, 0, 1}[pick(3)], Tags: [][]string{nil, {}, {"a"}, {"b", "c", "b"}}[pick(4)], Delisted: delisted}
	text, _ := json.Marshal(record)
	r.sendAs("record", true, string(text))
	return record
}

// wantRecords takes the records in order of arrival.
func (r *rig) wantRecords(records []shopRecord, at int64) {
	r.t.Helper()
	byTime := func(a, b shopRecord) int { return cmp.Compare(a.At, b.At) }
	var stock, tags, delisted any
	n, kinds := 0, map[string]bool{}
	for _, record := range slices.SortedStableFunc(slices.Values(records), byTime) {
		if record.At > at {
			break
		}
		stock, tags, delisted = record.Stock, nil, record.Delisted
		if record.Tags != nil {
			tags = record.Tags
		}
		if record.Delisted {
			continue
		}
		n++
		for _, tag := range record.Tags {
			kinds[tag] = true
		}
	}
	r.wantExact(timestamppb.New(time.Unix(at, 0)), "n kinds stock tags record_delisted",
		fmt.Sprint(n, len(kinds), stock, tags, delisted))
}

func TestReplacingEventsEqualBruteForce(t *testing.T) {
	t.Parallel()
	for name, count := range map[string]int{"plain": 40, "backfill": 20, "hot": 6} {
		runInBubble(t, name, func(t *testing.T) {
			source, pick := shopRecords, rand.New(rand.NewPCG(uint64(count), 1)).IntN
			if name == "backfill" {
				source = strings.Replace(source, "replaces: true", "", 1)
			}
			r := newRig(t, 1, source)
			if name == "hot" {
				r.must(r.Grains.Ask(t.Context(), app.RegistryGrain("a"), &pb.ReportHot{Hash: app.KeyHash("a/shop/x")}, nil))
			}
			var records []shopRecord
			for id := range count {
				records = append(records, r.sendRecord(pick, id, name != "backfill" && pick(5) == 0))
			}
			if name == "backfill" {
				r.apply(shopRecords)
				r.fill(nil)
			}
			for len(records) > 0 {
				for week := range 3 {
					r.wantRecords(records, int64(salesStart+60*weekOfSales*week))
				}
				i := pick(len(records))
				r.takeBack("record", records[i].ID)
				records = slices.Delete(records, i, i+1)
			}
		})
	}
}

func TestDelistedItemReturnsWithItsHistory(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, strings.Replace(shopRecords, "stock: int", "stock: {type: int, required: true}", 1))
		const request = `{"items":["x","y"]}`
		r.sendAs("record", true, `{"shop":"x","stock":1}`, `{"shop":"y","stock":1}`, `{"shop":"x","delisted":true}`)
		r.wantList(request, "y")
		r.wantExact(nil, "n stock", "1 <nil>")
		r.sendAs("record", true, `{"shop":"x","stock":2}`)
		r.wantList(request, "x y")
		r.wantExact(nil, "n stock", "2 2")
	})
}

func TestItemInSeveralCategories(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const keys = `from: request, where: '!("hidden" in shop.tags)', at_most: {shop.tags: 1}`
		r := newRig(t, 1, strings.Replace(shopRecords, "from: request", keys, 1))
		const request = `{"items":["x","y","z"]}`
		r.sendAs("record", true, `{"shop":"x","tags":["a","b"]}`, `{"shop":"y","tags":["c","b"]}`,
			`{"shop":"z","tags":["d","hidden"]}`)
		r.wantList(request, "x")
		r.sendAs("record", true, `{"shop":"x","tags":["a"]}`, `{"shop":"z","tags":[]}`)
		r.wantList(request, "x y z")
	})
}

func TestDeletedOwnerTakesItsRecordAlong(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, shopRecords)
		r.sendAs("record", true, `{"card":"ada","shop":"x","stock":1,"tags":["a"]}`)
		r.sendAs("record", true, `{"card":"bob","shop":"x","tags":["secret"]}`)
		r.delete("card", "bob")
		r.wantExact(nil, "stock tags", "1 [a]")
	})
}
