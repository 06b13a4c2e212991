package apps_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const withDependents = `
app: a
events:
  sale: {fields: {id: string, card: string, shop: string}, id: id}
  void: {fields: {sale: string}}
  note: {fields: {card: string, shop: string}, owner: pair}
labels: {failed: {of: sale, by: void.sale}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop: {key: shop, features: {n: {count: sale}}}
  twin: {key: card, features: {n: {count: sale}}}
  pair: {key: [card, shop], features: {n: {count: sale, over: 1d, unless: failed}, notes: {count: note}}}
  guest: {key: [shop, card], features: {n: {count: sale}}}
`

func (r *rig) wantKeys(exist bool, keys ...string) {
	r.t.Helper()
	for _, key := range keys {
		if r.exists(app.EntityGrain("a/"+key)) != exist {
			r.t.Errorf("%s exists: %v", key, !exist)
		}
	}
}

func TestErasureTakesTheKeysThatContainIt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, withDependents)
		for id, s := range [][2]string{{"a/b", "x"}, {"a/b", "y"}, {"a/bc", "x"}, {"a", "b"}, {"x", "a/b"}} {
			r.send(fmt.Sprintf(`{"id":"%d","card":%q,"shop":%q}`, id, s[0], s[1]))
		}
		res := r.erase("card", "a/b")
		if fmt.Sprint(res.Dependents) != "[twin pair guest]" {
			t.Errorf("got %v", res)
		}
		if r.exists(app.CaseGrain("a/sale/1")) {
			t.Error("the id grain keeps the pair's key")
		}
		r.sendAs("void", true, `{"sale":"0"}`)
		r.erase("shop", "x") // it owns no sale
		r.wantKeys(false, "twin/a/b", "pair/a%2Fb/x", "pair/a%2Fb/y", "guest/x/a%2Fb", "guest/y/a%2Fb",
			"pair/a%2Fbc/x", "guest/x/a%2Fbc")
		r.wantKeys(true, "twin/a/bc", "pair/a/b", "pair/x/a%2Fb", "guest/a%2Fb/x", "shop/a/b")
	})
}

func TestErasureTakesTheDependentKeysOfRemovedEntities(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, withDependents)
		r.send(`{"id":"1","card":"ada","shop":"x"}`, `{"id":"2","card":"bob","shop":"ada"}`)
		r.change(cardsOnly)
		r.wantKeys(true, "twin/ada", "pair/ada/x", "guest/x/ada")
		r.wantErasure("card/ada", false, "1 sale")
		r.wantKeys(false, "twin/ada", "pair/ada/x", "guest/x/ada")
		r.wantKeys(true, "twin/bob", "pair/bob/ada", "guest/ada/bob", "shop/ada")
	})
}

func TestErasureFailsForADependentKeyThatStoresEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, withDependents)
		r.send(`{"id":"1","card":"ada","shop":"x"}`, `{"id":"2","card":"ada","shop":"y"}`)
		r.sendAs("note", true, sale("ada", "x"))
		for range 2 {
			_, err := r.Erase.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "a", Entity: "card", Key: "ada"})
			if err == nil || !strings.Contains(err.Error(), "granary.entity/a/pair/ada/x has the key in its name") {
				t.Errorf("got %v", err)
			}
		}
		r.wantKeys(true, "pair/ada/x")
		r.wantKeys(false, "pair/ada/y")
		_, err := r.Erase.DeleteEntity(t.Context(),
			&appv1.DeleteEntityRequest{App: "a", Entity: "card", Key: "ada", WithOwners: true})
		r.must(err)
		r.wantGone("ada")
		if left, err := r.Erase.Unfinished(t.Context()); len(left) > 0 || err != nil {
			t.Errorf("got %v, %v", left, err)
		}
	})
}
