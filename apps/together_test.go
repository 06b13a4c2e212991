package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	unpaired = `
app: a
events: {sale: {fields: {card: string, shop: int, at: time}, time: at, owner: card}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop:
    key: shop
    features:
      n: {count: sale}
`
	paired = unpaired + "      also: {together: sale.shop, by: card, where: shop >= 0}\n"
)

func ownedByShops(source string) string {
	return strings.Replace(source, "owner: card", "owner: shop", 1)
}

func visit(card string, shop, second int) string {
	return fmt.Sprintf(`{"card":%q,"shop":%d,"at":%d}`, card, shop, 1_700_000_000+second)
}

func TestWaitAllCoversPairs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 4, ownedByShops(paired))
		for i := 0; i < 30; i += 3 {
			card := fmt.Sprint(i)
			r.send(visit(card, i, 1), visit(card, -1, 2), visit(card, i+1, 3), visit(card, i+2, 4), visit(card, i, 5))
			r.want("also", []int{i + 2, i}, fmt.Sprint(i+1))
		}
	})
}

func TestPairsOfThePast(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, paired)
		r.send(visit("ada", 3, 30), visit("ada", 1, 10), visit("ada", 2, 20))
		for second, want := range map[int64]string{15: "<nil>", 25: "[2]", 35: "[2 3]"} {
			res, err := r.Reads.Features(t.Context(), &appv1.GetFeaturesRequest{App: "a", Entity: "shop", Keys: []string{"1"},
				Features: []string{"also"}, At: timestamppb.New(time.Unix(1_700_000_000+second, 0))})
			r.must(err)
			if row := res.Rows[0]; fmt.Sprint(plan.FromProto(row.Values[0])) != want || len(row.Incomplete) > 0 {
				t.Errorf("at %d: got %v, want %s", second, row, want)
			}
		}
	})
}

func TestPairsDoNotRestoreADeletedItem(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, unpaired)
		r.send(visit("ada", 1, 1), visit("ada", 2, 2), visit("ada", 3, 3))
		r.delete("shop", "1")
		r.settles = true
		r.apply(paired)
		r.fill(nil)
		r.want("also", "[2]", "3")
		r.delete("shop", "2")
		r.send(visit("ada", 4, 4))
		if r.exists(app.EntityGrain("a/shop/1")) || r.exists(app.EntityGrain("a/shop/2")) {
			t.Error("a deleted shop exists again")
		}
	})
}

// One card has more shops than a turn may send to.
func TestBackfillOfPairsThroughACrashAndASplit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, unpaired)
		var events []string
		for i := range 1100 {
			events = append(events, visit("ada", i, i))
		}
		r.send(append(events, visit("bob", 2001, 1), visit("bob", 2002, 2))...)
		r.settles = true
		r.apply(paired)
		r.send(visit("bob", 2003, 3), visit("bob", 2001, 4)) // these overtake the backfill
		r.commitOnce()
		r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
		r.node.Kill()
		r.start()
		_, err := r.node.Split(t.Context(), 1)
		r.must(err)
		r.fill(nil)
		r.want("also", "[1 2 3 4 5 6 7 8]", "0")
		r.want("also", "[1098 1097 1096 1095 1094 1093 1092 1091]", "1099")
		r.want("also", "[2002 2001]", "2003")
	})
}

func TestPairsOfAList(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const file = `
app: a
events:
  sale: {fields: {card: string, shops: [int]}}
  opening: {fields: {shop: int}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop:
    key: shop
    features:
      n: {count: opening}
      also: {together: sale.shops, by: card}
`
		r := newRig(t, 2, file)
		r.send(`{"card":"ada","shops":[1,2,2,3]}`)
		r.want("also", "[2 3]", "1")

		r.delete("shop", "2")
		r.settles = true
		r.apply(file + "      again: {together: sale.shops, by: card, where: card != ''}\n")
		r.fill(nil)
		r.want("again", "[3]", "1")
		if r.exists(app.EntityGrain("a/shop/2")) {
			t.Error("the backfill has restored a deleted shop")
		}

		r.sendImported("first", "sale", `{"card":"bob","shops":[4,5,6,7]}`)
		r.send(`{"card":"bob","shops":[4,6,7]}`)
		r.delete("shop", "7")
		r.undoAllPages("first")
		r.want("also", "[6 7]", "4")
		r.want("also", nil, "5", "7")
	})
}
