package apps_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/kinds/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const cookieShop = `
app: a
edition: 2
events:
  stock: {fields: {item: string}}
  view: {fields: {visitor: string, item: string}}
  login: {fields: {visitor: string, user: string}}
  home: {fields: {id: string, visitor: string}, id: id}
  click: {fields: {list: string, item: string}}
entities:
  visitor: {key: visitor, features: {n: {count: view}}}
  user: {key: user, features: {cookies: {last: login.visitor, n: 4}}}
  item: {key: item, features: {n: {count: view}, rows: {count: stock}}}
  taste: {key: [visitor, item], features: {n: {count: view}}}
labels: {clicked: {of: home, by: click.list, item: click.item}}
rank: {home: {each: item, from: [request], score: item.n}}
`

// wantErasure deletes ENTITY/KEY twice after a dry run, and wants the same remaining events from all three. Those of an
// exclusive grain end with "!".
func (r *rig) wantErasure(subject string, withOwners bool, want string) *appv1.DeleteEntityResponse {
	r.t.Helper()
	req := &appv1.DeleteEntityRequest{App: "a", WithOwners: withOwners}
	req.Entity, req.Key, _ = strings.Cut(subject, "/")
	preview, err := r.Erase.Preview(r.t.Context(), req)
	r.must(err)
	for attempt := range 2 {
		res, err := r.Erase.DeleteEntity(r.t.Context(), req)
		r.must(err)
		if attempt == 0 && !proto.Equal(res, preview) {
			r.t.Errorf("got %v after the dry run %v", res, preview)
		}
		var got []string
		for _, left := range res.Remaining {
			got = append(got, fmt.Sprintf("%s %d %s%s", strings.TrimPrefix(left.Grain, app.EntityGrain("a/")), left.Count,
				left.Event, map[bool]string{true: "!"}[left.Exclusive]))
		}
		if strings.Join(got, ", ") != want {
			r.t.Errorf("deletion %d of %s leaves %q, want %q", attempt+1, subject, got, want)
		}
	}
	return preview
}

func newCookieShop(t *testing.T) *rig {
	r := newLabelRig(t, 2, cookieShop)
	r.sendAs("stock", true, `{"item":"tee"}`)
	r.sendAs("view", true, `{"visitor":"phone","item":"tee"}`, `{"visitor":"guest","item":"tee"}`)
	r.sendAs("login", true, `{"visitor":"phone","user":"ada"}`, `{"visitor":"family","user":"ada"}`,
		`{"visitor":"family","user":"bob"}`)
	r.wantList(`{"id":"L","visitor":"phone","items":["tee"]}`, "tee")
	r.sendAs("click", true, `{"list":"L","item":"tee"}`, `{"list":"M","item":"tee"}`, `{"item":"cap","visitor":"phone"}`)
	return r
}

func TestErasureListsTheClicksOfOtherOwners(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newCookieShop(t)
		r.wantErasure("visitor/phone", true, "item/cap 1 click, item/tee 1 click")
		_, err := r.Erase.DeleteGrain(t.Context(), "a/item/tee")
		r.must(err)
		r.wantErasure("visitor/phone", false, "item/cap 1 click")
	})
}

func TestErasureTakesOnlyUnsharedCookies(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newCookieShop(t)
		r.wantErasure("user/ada", false, "visitor/family 1 login, visitor/phone 1 login!")
		r.wantErasure("user/ada", true, "item/cap 1 click, item/tee 1 click, visitor/family 1 login")
		r.wantKeys(false, "user/ada", "visitor/phone", "taste/phone/tee")
		r.wantKeys(true, "user/bob", "visitor/family", "visitor/guest", "item/tee")
	})
}

func TestDeletingAnItemSparesItsVisitors(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newCookieShop(t)
		res := r.wantErasure("item/tee", true, "")
		if res.Mentions != 2 {
			t.Errorf("got %v, want two views", res)
		}
		r.wantKeys(true, "visitor/phone", "visitor/guest")
	})
}

const notedSales = `
app: a
edition: 2
events:
  sale: {fields: {card: string, shop: string}}
  note: {fields: {card: string, shop: string}, owner: shop}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop: {key: shop, features: {n: {count: sale}}}
decide: {sale: {entity: card, rules: [{name: many, when: card.n > 9, then: decline}]}}
`

func TestErasureSparesOwnersWithOtherPeoplesData(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, notedSales)
		r.send(sale("ada", "own"), sale("bob", "counts"), `{"shop":"guests"}`)
		r.sendAs("note", true, sale("ada", "own"), sale("ada", "counts"), sale("ada", "guests"))
		r.wantErasure("card/ada", true, "shop/counts 1 note, shop/guests 1 note")
		r.wantKeys(false, "shop/own")
		r.wantErasure("shop/counts", true, "card/bob 1 sale")
	})
}

func TestErasureReadsEventsAsEarlierVersionsDid(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const note = "  note: {fields: {card: string, shop: string}, owner: shop}\n"
		nested := strings.Replace(note, "card: string", "card: {type: string, from: by.number}", 1)
		r := newLabelRig(t, 1, strings.Replace(notedSales, note, nested, 1))
		r.sendAs("note", true, `{"by":{"number":" \u0061da"},"shop":"x"}`)
		r.apply(notedSales)
		r.sendAs("note", true, sale("ada", "x"), `{"card":"bob","by":{"number":"ada"},"shop":"x"}`)
		r.apply(strings.Replace(notedSales, note, "", 1))
		r.wantErasure("card/ada", true, "shop/x 2 note")
	})
}

func TestErasureListsTheOtherSideOfATransfer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, `
app: a
events: {transfer: {fields: {payer: int, payee: int}}}
entities: {account: {roles: {sender: payer, receiver: payee}, features: {n: {count: transfer}}}}`)
		r.sendAs("transfer", true, `{"payer":7,"payee":8}`, `{"payer":8,"payee":7}`, `{"payer":9,"payee":77}`)
		r.wantErasure("account/07", true, "account/8 1 transfer")
	})
}

func TestErasureNamesLinesTimersAndLists(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, `
app: a
edition: 2
events:
  order: {fields: {user: string, cart: string, seats: [{guest: string}]}}
  seat: {each: order.seats}
  left: {after: order, wait: 1h, per: cart}
lists: {staff: {type: string}, other: {type: string}}
entities:
  user: {key: user, features: {n: {count: order}}}
  cart: {key: cart, features: {n: {count: order}}}
  guest: {key: guest, features: {n: {count: seat}}}
decide: {order: {rules: [{name: staff, when: user in lists.staff, then: review}]}}`)
		r.sendAs("order", true, `{"user":"ada","cart":"c","seats":[{"guest":"bob"},{"guest":"eve"}]}`)
		r.block("user", "ada")
		r.sleeps = true
		_, err := r.Lists.Edit(t.Context(),
			&appv1.EditListRequest{App: "a", List: "staff", Add: []*appv1.ListRow{{Key: "ada"}}})
		r.must(err)
		r.wantErasure("guest/bob", true, "user/ada 1 seat")
		res := r.wantErasure("user/ada", false, "")
		if got := fmt.Sprint(res.CountedBy, res.Timers, res.Lists); got != "[cart guest] [left] [block_list staff]" {
			t.Errorf("got %s", got)
		}
		r.wantErasure("guest/bob", false, "")
	})
}

func TestErasureOfAKeyWithVeryManyOwners(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, notedSales)
		var sales []string
		for card := range 1010 {
			sales = append(sales, sale(card, "x"))
		}
		r.send(sales...)
		res := r.erase("shop", "x")
		if !res.Truncated || len(res.Remaining) != 1000 {
			t.Errorf("got %d grains, truncated: %v", len(res.Remaining), res.Truncated)
		}
	})
}
