package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app"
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

// failErasure deletes the user ada with her cookies through a router, and wants an error.
func (r *rig) failErasure(through routing.Router) {
	r.t.Helper()
	eraser := apps.New(r.Grains.Catalog, through, r).Erase
	res, err := eraser.DeleteEntity(r.t.Context(),
		&appv1.DeleteEntityRequest{App: "a", Entity: "user", Key: "ada", WithOwners: true})
	if err == nil {
		r.t.Fatalf("got %v, want an error", res)
	}
}

func TestErasureSparesACookieThatIsSharedDuringTheSearch(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newCookieShop(t)
		r.failErasure(hookRouter{r.Grains.Router, func() error { // its first write follows the search
			r.sendAs("login", true, `{"visitor":"phone","user":"bob"}`)
			return nil
		}})
		r.wantKeys(true, "user/ada", "visitor/phone", "taste/phone/tee")
	})
}

func TestInterruptedErasureStillFindsTheCookies(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newCookieShop(t)
		r.failErasure(failingDeletion{r.Grains.Router})
		r.wantErasure("user/ada", true, "item/cap 1 click, item/tee 1 click, visitor/family 1 login")
		r.wantKeys(false, "user/ada", "visitor/phone", "taste/phone/tee")
	})
}

func TestErasureSparesAPageThatGuestsHaveViewed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, `
app: a
events: {view: {fields: {page: string, visitor: string, user: string}}}
entities:
  page: {key: page, features: {n: {count: view}}}
  visitor: {key: visitor, features: {n: {count: view}}}
  user: {key: user, features: {n: {count: view}}}`)
		r.sendAs("view", true, `{"page":"news","visitor":"stranger"}`, `{"page":"news","visitor":"phone","user":"ada"}`,
			`{"page":"draft","visitor":"phone"}`, `{"page":"draft","visitor":"phone","user":"ada"}`)
		r.wantErasure("user/ada", true, "page/news 1 view")
		r.wantKeys(false, "page/draft")
	})
}

const logins = `
app: a
events: {login: {fields: {visitor: string, user: string, site: string}, owner: visitor}}
entities:
  visitor: {key: visitor, features: {n: {count: login}}}
  user: {key: user, features: {n: {count: login}}}
  habit: {key: [user, site], features: {n: {count: login}}}
`

func TestErasureSparesACookieThatWasSharedBeforeAnEdit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, strings.Replace(logins, "owner: visitor", "owner: user", 1))
		r.sendAs("login", true, `{"visitor":"family","user":"bob"}`)
		r.change(logins)
		r.sendAs("login", true, `{"visitor":"family","user":"ada"}`, `{"visitor":"phone","user":"ada"}`)
		r.change(strings.Replace(logins, "{n: ", "{site: {distinct: login.user}, n: ", 1)) // a backfill shares no cookie
		r.wantErasure("user/ada", true, "visitor/family 1 login")
	})
}

func TestErasureWithOwnersTakesTheKeysThatContainAPerson(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, logins)
		r.sendAs("login", true, `{"visitor":"phone","user":"ada","site":"x"}`, `{"visitor":"pc","user":"bob","site":"ada"}`)
		r.wantErasure("user/ada", true, "")
		r.wantKeys(false, "habit/ada/x")
		r.wantKeys(true, "habit/bob/ada")
	})
}

func TestErasureListsOnlyUnsharedKeysOfABackfill(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, cardsOnly)
		r.send(sale("ada", "own"), sale("ada", "shared"), sale("bob", "shared"))
		r.change(withShops)
		for range 2 {
			keys := r.erase("card", "ada").RemainingKeys
			if len(keys) != 1 || keys[0].Key != "own" {
				t.Errorf("got %v", keys)
			}
		}
	})
}

func TestRepeatedErasureNamesARemovedEntity(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, withShops)
		r.send(sale("ada", "x"))
		r.apply(cardsOnly)
		for range 2 {
			res := r.erase("card", "ada")
			if fmt.Sprint(res.CountedBy) != "[shop]" {
				t.Errorf("got %v", res)
			}
		}
	})
}

func TestErasureListsADisputeThatNamesOnlyAnAlias(t *testing.T) {
	source := strings.NewReplacer("cents: int}", "bank: string}, owner: bank",
		"decide:", "  bank: {key: bank, features: {n: {count: dispute}}}\ndecide:").Replace(aliasApp)
	inAliasRig(t, 2, source, func(r aliasRig) {
		r.sale("ada")
		r.claim("ada", "ch1")
		r.sendApart("dispute", `{"id":"1","charge":"ch1","bank":"b"}`, `{"id":"2","charge":"ch2","bank":"b"}`)
		r.wantErasure("card/ada", true, "bank/b 1 dispute")
	})
}

func TestErasureListsAFiredTimer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		r.order("x", 0)
		r.work(time.Minute)
		r.wantFired("x")
		r.wantErasure("sale/x", false, "user/x 1 order!, user/x 1 unpaid!")
		r.wantErasure("user/x", false, "")
		r.wantFired("")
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
  sale: {fields: {card: {type: string, required: false}, shop: string}}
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
