package integration

import (
	"fmt"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const cachedShops = `
app: pay
events:
  sale: {fields: {id: string, card: string, shop: string, email: string}, id: id}
  look: {fields: {card: string, shop: string}}
  home: {fields: {id: string, card: string}, id: id}
  stock: {fields: {item: string}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop: {key: shop, stale: 3s, features: {buyer: {last: sale.email}, looks: {count: look}}}
  item: {key: item, features: {n: {count: stock}}}
decide:
  look: {rules: [{name: known, when: 'shop.buyer == "x"', then: review}]}
rank: {home: {each: item, from: [request], score: item.n, stale: 3s}}
`

func TestNoDecisionCopiesAnErasedTextFromACache(t *testing.T) {
	s := serve(t, cachedShops)
	s.app.Send("sale", sale("s-1", "ada-card", "deli"))
	s.app.AwaitFeatures("shop", "deli", map[string]any{"buyer": "ada-card@example.com", "looks": int64(0)})
	look := func() string { return fmt.Sprint(s.app.Decide("look", `{"card":"bob","shop":"deli"}`)) }
	for range 20 { // a node copies only the state of a busy key
		look()
	}
	if before := look(); !strings.Contains(before, "ada-card") {
		t.Fatalf("got %s, want the last buyer", before)
	}
	s.erase("card", "ada-card", false)
	look()
	s.wantNowhere("ada-card")
}

func TestNoListHasAnErasedItemFromACache(t *testing.T) {
	s := serve(t, cachedShops)
	s.app.Send("stock", `{"item":"red-hat"}`, `{"item":"cap"}`)
	rank := func(id string) int {
		return len(must(s.app.Rank(t.Context(), &appv1.RankRequest{App: "pay", Event: "home",
			Json: `{"id":"` + id + `","card":"bob","items":["red-hat","cap"]}`})).Ranking.Items)
	}
	before := rank("first")
	s.erase("item", "red-hat", false)
	if after := rank("second"); before != 2 || after != 1 {
		t.Errorf("the lists have %d and %d items, want 2 and 1", before, after)
	}
}
