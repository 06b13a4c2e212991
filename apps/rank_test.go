package apps_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (r *rig) tryRank(json string) (*appv1.RankResponse, error) {
	return r.Rankings.Rank(r.t.Context(), &appv1.RankRequest{App: "a", Event: "home", Json: json, Fresh: true})
}

func (r *rig) wantList(json, want string) {
	r.t.Helper()
	res, err := r.tryRank(json)
	r.must(err)
	var keys []string
	for _, item := range res.Ranking.Items {
		keys = append(keys, item.Key)
	}
	if got := strings.Join(keys, " "); got != want {
		r.t.Errorf("%s: got %v, want %q", json, res.Ranking, want)
	}
	r.must(r.Barrier.AwaitDelivery(r.t.Context(), map[uint64]uint64{1: 0}))
}

func TestRankingWithRolesAndComputedFields(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const big = "9007199254740993"
		r := newRig(t, 1, `
app: a
edition: 2
events:
  home: {fields: {id: int, card: string, source: string, page: int, ad: {type: bool, value: 'source == "ad"'}}, id: id}
  sale: {fields: {list: int, card: string, code: int, shop: {type: int, value: code + 1}}}
labels: {sold: {of: home, by: sale.list, item: sale.shop}}
entities:
  card: {key: card, features: {seen: {last: home_shown.shop, n: 8}}}
  shop:
    roles: {offer: shop, current: page}
    features:
      scores: {sum: home_shown.source.score, as: offer, where: 'ad && source.name == "request" && !shown.explored'}
      sales: {count: sold, as: offer}
derive: {twice: source.score * 2.0}
rank: {home: {each: offer, from: request, exclude: [page, card.seen], where: source.size() > 1 && ad, score: twice}}`)
		r.wantList(`{"id":1,"card":"ada","source":"ad","page":3,"items":[`+big+`,3,0]}`, big+" 0")
		r.wantList(`{"id":2,"card":"ada","source":"ad","items":[`+big+`,3,0]}`, "3")
		r.send(`{"list":1,"code":9007199254740992}`)
		r.want("scores", 1, big)
		r.want("sales", 1, big)
	})
}

func TestEntityKeyedByTheSource(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, `
app: a
edition: 2
events: {home: {fields: {card: string, extra: string}}, sale: {fields: {shop: string}}}
entities:
  shop: {key: shop, features: {n: {count: sale}}}
  origin: {key: source.name, features: {n: {count: home_shown}}}
rank: {home: {each: shop, from: [request, extra], where: "!has(origin.n) || origin.n == 0"}}`)
		r.wantList(`{"items":["x"]}`, "x")
		r.wantList(`{"items":["x"],"extra":"y"}`, "y")
	})
}

func TestDeletedItemStaysOutWithoutItsImpressions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		source := strings.Replace(listsOfShops, "from: request", "from: request\n    stale: 1m", 1)
		r := newRig(t, 1, strings.Replace(source, "#explore", "explore", 1))
		const request = `{"items":["x","y"]}`
		r.wantList(request, "x y")
		r.delete("shop", "x")
		_, err := r.Rankings.Rank(t.Context(), &appv1.RankRequest{App: "a", Event: "home", Json: request}) // cached
		r.must(err)
		r.wantList(request, "y")
		r.apply(source)
		r.wantList(request, "y")
	})
}

func TestListWithTooManySamples(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var features []string
		for i := range 12 {
			features = append(features, fmt.Sprintf(`f%d: {last: home_shown.card, where: position > -%[1]d}`, i))
		}
		r := newRig(t, 1, strings.Replace(listsOfShops, "n: {count: sale}", strings.Join(features, "\n      "), 1))
		items := "0"
		for i := range 99 {
			items += fmt.Sprint(",", i+1)
		}
		request := `{"card":"` + strings.Repeat("a", 250) + `","items":[` + items + `],"limit":`
		_, err := r.tryRank(request + "100}")
		if err == nil || answer.Of(err).Reason != answer.RequestTooLarge {
			t.Errorf("got %v", err)
		}
		_, err = r.tryRank(request + "50}")
		r.must(err)
	})
}

func TestRankingAnotherEntity(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const source = `
app: a
events: {home: {fields: {card: string}}, sale: {fields: {shop: string, item: string, position: int}}}
entities:
  item: {key: item, features: {n: {count: sale}}}
  shop: {key: shop, features: {n: {count: sale}}}
  slot: {key: position, features: {n: {count: sale}}}
rank: {home: {from: request, each: `
		res, err := newRig(t, 1, source+"item}}").tryApply(source + "shop}}")
		if !strings.Contains(fmt.Sprint(res.GetHarms()), "keys of shop") {
			t.Errorf("got %v, %v", res, err)
		}
		if _, err := spec.Parse(source + "slot}}"); err == nil {
			t.Error("the position may be the key of the items")
		}
	})
}
