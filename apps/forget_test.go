package apps_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	nameless = `
app: a
events: {sale: {fields: {card: string, shop: string, city: string, phone: int, at: time}, time: at}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop:
    key: shop
    features:
      n: {count: sale.card}
`
	named = nameless + `      latest: {last: sale.card, n: 2}
      earliest: {first: sale.card}
      regulars: {top: sale.card, n: 2}
      city: {top: sale.city}
      phone: {last: sale.phone}
`
	deleted = "ada@example.com"
)

func saleIn(card, city string, hour int) string {
	return fmt.Sprintf(`{"card":%q,"shop":"x","city":%q,"phone":%d,"at":%d}`, card, city, len(card), salesStart+3600*hour)
}

func (r *rig) wantNoTrace() {
	r.t.Helper()
	get, err := r.Grains.StartGet(r.t.Context(), app.EntityGrain("a/shop/x"))()
	r.must(err)
	if bytes.Contains(get.State, []byte(deleted)) {
		r.t.Error("the shop's state still has the deleted text")
	}
}

func TestDeletionErasesValuesInOtherEntities(t *testing.T) {
	t.Parallel()
	for name, source := range map[string]string{"live": named, "backfilled": nameless} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 2, source)
			r.send(saleIn(deleted, "Rome", 0), saleIn("bob", "Oslo", 1), saleIn("cy", "Oslo", 2), saleIn("bob", "Rome", 3),
				saleIn(deleted, "Rome", 4), saleIn(deleted, "Oslo", 5), saleIn(deleted, "Rome", 6))
			r.change(named)
			r.delete("card", deleted)
			r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
			r.node.Kill()
			r.start()
			r.want("latest", "[bob cy]", "x")
			r.want("earliest", nil, "x")
			r.want("regulars", "[bob cy]", "x")
			r.want("city", "Oslo", "x")
			r.want("phone", len("bob"), "x")
			r.want("n", 7, "x")
			r.wantNoTrace()
		})
	}
}

func TestDeletionErasesValuesInTiles(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, named)
		var sales []string
		for hour := range 1500 {
			card := "bob"
			if hour < 1400 && hour%10 != 9 {
				card = deleted
			}
			sales = append(sales, saleIn(card, "Rome", hour))
		}
		r.send(sales...)
		r.delete("card", deleted)
		r.wantNoTrace()
		r.want("regulars", "[bob]", "x")
		r.want("city", "Rome", "x")
		r.want("earliest", nil, "x")

		// A read of the past replays the shop's history.
		res, err := r.Reads.Features(t.Context(), &appv1.GetFeaturesRequest{App: "a", Entity: "shop", Keys: []string{"x"},
			Features: []string{"latest"}, At: timestamppb.New(time.Unix(salesStart+3600*25, 0))})
		r.must(err)
		if got := fmt.Sprint(plan.FromProto(res.Rows[0].Values[0])); got != "[bob bob]" {
			t.Errorf("the past has %s", got)
		}

		// The erased samples move into tiles.
		for i := range sales {
			sales[i] = saleIn("cy", "Rome", 1500+i)
		}
		r.send(sales...)
		r.want("regulars", "[cy bob]", "x")
	})
}

func TestDeletionErasesValuesThatABackfillHasRead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, nameless)
		r.send(saleIn("bob", "Oslo", 1), saleIn(deleted, "Rome", 2))
		r.apply(named)
		r.fill(at(1, func() { r.delete("card", deleted) }))
		r.want("latest", "[bob]", "x")
		r.wantNoTrace()
	})
}

func TestDeletionErasesValuesOfDecisions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, strings.Replace(unlabelled, "shop, features: {",
			"shop, features: {declined: {last: sale.card, outcome: decline}, ", 1)+decides)
		r.send(saleOf(1, "bob", "x", 9000), saleOf(2, deleted, "x", 9000), saleOf(3, deleted, "gone", 9000))
		r.delete("shop", "gone")
		r.delete("card", deleted)
		r.want("declined", "bob", "x")
		if r.exists(app.EntityGrain("a/shop/gone")) {
			t.Error("the deletion restored a shop")
		}
	})
}

// failingDeletion lets a deletion send its events, but not delete the owner.
type failingDeletion struct{ routing.Router }

func (failingDeletion) Settle(uint64, *actors.Settle) error { return routing.ErrStopping }

func TestRepeatedDeletionSparesEqualValues(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, named)
		r.send(saleIn("bob", "Rome", 1), saleIn(deleted, "Rome", 1))
		router := r.Grains.Router
		r.Grains.Router = failingDeletion{router}
		_, err := r.Erase.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "a", Entity: "card", Key: deleted})
		if err == nil {
			t.Fatal("the deletion succeeded")
		}
		r.want("latest", "[bob]", "x")
		r.Grains.Router = router
		r.delete("card", deleted)
		r.want("city", "Rome", "x")
	})
}

func TestDeletionSparesEqualValuesOfARecreatedKey(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*rig){
		"deleted": func(r *rig) { r.delete("shop", "x") },
		"expired": func(r *rig) { r.sweepAfter(2 * day) },
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 1, strings.Replace(named, "key: shop", "key: shop\n    ttl: 1d", 1))
			r.send(saleIn(deleted, "Rome", 1))
			end(r)
			r.send(saleIn("bob", "Rome", 1))
			r.delete("card", deleted)
			r.want("city", "Rome", "x")
		})
	}
}

func TestDeletionSparesEqualValuesOfAPendingFeature(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, nameless)
		r.send(saleIn(deleted, "Rome", 1))
		r.apply(named)
		r.send(saleIn("bob", "Rome", 1), saleIn(deleted, "Oslo", 2))
		r.delete("card", deleted)
		r.fill(nil)
		r.want("city", "Rome", "x")
		r.want("latest", "[bob]", "x")
	})
}

func TestDeletionErasesValuesOfAHalfFilledFeature(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, nameless)
		r.send(saleIn(deleted, "Rome", 1))
		r.sendToMany()
		r.apply(named)
		r.commitOnce()
		r.delete("card", deleted)
		r.fill(nil)
		r.wantNoTrace()
	})
}

func (r *rig) seqOf(key string) uint64 {
	r.t.Helper()
	get, err := r.Grains.StartGet(r.t.Context(), app.EntityGrain(key))()
	r.must(err)
	return get.Seq
}

func TestDeletionOfALargeOwnerMergesAndResumes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, named)
		var sales []string
		for i := range manyShops {
			sales = append(sales, saleIn(deleted, "Rome", i), sale(deleted, i))
		}
		r.send(append(sales, saleIn("bob", "Rome", manyShops-1))...)
		before, router := r.seqOf("a/shop/x"), r.Grains.Router
		r.Grains.Router = failingDeletion{router}
		_, err := r.Erase.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "a", Entity: "card", Key: deleted})
		if err == nil {
			t.Fatal("the deletion succeeded")
		}
		r.Grains.Router = router

		// Not even the end of the deduplication window makes a repeat send them again.
		r.sweepAfter(2 * day)
		r.delete("card", deleted)
		forgets := 0
		later := actors.History{Key: "a/shop/x", From: before}
		for record, err := range r.Grains.Records(t.Context(), 1, app.EntityKind, later) {
			r.must(err)
			if strings.HasSuffix(record.Event, "Forget") {
				forgets++
			}
		}
		if forgets > 3 {
			t.Errorf("the shop got %d records", forgets)
		}
		r.want("city", "Rome", "x")
		r.wantMany("n", 1)
		r.want("earliest", nil, "0", fmt.Sprint(manyShops-1))
	})
}
