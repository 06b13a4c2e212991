package apps_test

import (
	"fmt"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Without the comment signs, the file also counts what its lists show.
const listsOfShops = `
app: a
edition: 2
events:
  home: {fields: {id: string, card: string}, id: id}
  sale: {fields: {list: string, shop: string}}
#labels: {sold: {of: home, by: sale.list, item: sale.shop}}
entities:
  card: {key: card, features: {n: {count: home}}}
  shop:
    key: shop
    features:
      n: {count: sale}
      #positions: {sum: home_shown.position}
      #sales: {count: sold}
rank:
  home:
    each: shop
    from: request
    #explore: 0.000001
`

func TestBackfillOfShownItems(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, listsOfShops)
		show := func(id string) {
			json := fmt.Sprintf(`{"id":%q,"card":"ada","items":["x","y"]}`, id)
			_, err := r.Rankings.Rank(t.Context(), &appv1.RankRequest{App: "a", Event: "home", Json: json})
			r.must(err)
		}
		show("1")
		show("2")
		r.send(`{"list":"1","shop":"y"}`)
		r.settles = true
		r.apply(strings.ReplaceAll(listsOfShops, "#", ""))
		show("3")
		r.fill(nil)
		r.want("home_impressions", 3, "x", "y")
		r.want("positions", 6, "y")
		r.want("sales", 0, "x")
		r.want("sales", 1, "y")

		show("4")
		for i, list := range []string{"2", "3", "4"} {
			r.send(fmt.Sprintf(`{"list":%q,"shop":"x"}`, list))
			r.want("sales", i+1, "x")
		}
	})
}

func TestRankingThatIsAddedAgainCountsOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		full := strings.ReplaceAll(listsOfShops, "#", "")
		unranked, _, _ := strings.Cut(listsOfShops, "rank:")
		r := newRig(t, 2, full)
		r.settles = true
		var shops, sales []string
		for i := range 100 {
			shops = append(shops, fmt.Sprint(i))
			sales = append(sales, fmt.Sprintf(`{"list":"1","shop":%d}`, i))
		}
		r.send(sales[:80]...)
		_, err := r.tryRank(`{"id":"1","card":"ada","limit":100,"items":[` + strings.Join(shops, ",") + `]}`)
		r.must(err)
		r.must(r.Barrier.AwaitDelivery(t.Context(), map[uint64]uint64{1: 0, 2: 0}))
		r.send(sales[80])
		r.want("sales", 1, shops[:81]...)
		r.apply(unranked)
		r.send(sales[81:]...)
		r.apply(full)
		r.fill(nil)
		r.want("sales", 1, shops...)
		r.want("home_impressions", 1, shops...)
	})
}
