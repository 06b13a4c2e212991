package apps_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app/kinds"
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
  click: {fields: {list: string, item: string}, store: all}
entities:
  visitor: {key: visitor, features: {n: {count: view}}}
  user: {key: user, features: {cookies: {last: login.visitor, n: 4}}}
  item: {key: item, features: {n: {count: view}, rows: {count: stock}}}
  taste: {key: [visitor, item], features: {n: {count: view}}}
labels: {clicked: {of: home, by: click.list, item: click.item}}
rank: {home: {each: item, from: [request], score: item.n}}
`

// wantErasure deletes ENTITY/KEY after a dry run, and wants these events from both. Those that only lose the key end
// with "*". A repeat must find none.
func (r *rig) wantErasure(subject string, withOwners bool, want string) *appv1.DeleteEntityResponse {
	r.t.Helper()
	req := &appv1.DeleteEntityRequest{App: "a", WithOwners: withOwners}
	req.Entity, req.Key, _ = strings.Cut(subject, "/")
	preview, err := r.Erase.Preview(r.t.Context(), req)
	r.must(err)
	res, err := r.Erase.DeleteEntity(r.t.Context(), req)
	r.must(err)
	if preview.Records, preview.Mentions = res.Records, res.Mentions; !proto.Equal(res, preview) {
		r.t.Errorf("got %v after the dry run %v", res, preview)
	}
	if got := describeErasure(res); got != want {
		r.t.Errorf("the deletion of %s erases %q, want %q", subject, got, want)
	}
	again, err := r.Erase.DeleteEntity(r.t.Context(), req)
	r.must(err)
	if describeErasure(again) != "" || again.Records > 0 {
		r.t.Errorf("a repeated deletion of %s finds %v", subject, again)
	}
	return res
}

func describeErasure(res *appv1.DeleteEntityResponse) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(res.Erased)) {
		all = append(all, fmt.Sprintf("%d %s", res.Erased[name], name))
	}
	for _, name := range slices.Sorted(maps.Keys(res.Redacted)) {
		all = append(all, fmt.Sprintf("%d %s*", res.Redacted[name], name))
	}
	return strings.Join(all, ", ")
}

// holders names the grains of which a readable record or snapshot has a text.
func (r *rig) holders(text string) (names []string) {
	r.t.Helper()
	all := &search.Search{Caller: r.Grains.Caller, Needles: [][]byte{[]byte(text)}}
	for _, kind := range kinds.Owned() {
		all.Grains = append(all.Grains, kind+"/")
	}
	r.must(all.Run(r.t.Context(), func(page *search.Page) error {
		for whole := range page.Records() {
			names = append(names, fmt.Sprintf("%s/%s %s", whole[0].Kind, whole[0].Key, whole[0].Event))
		}
		return nil
	}))
	return names
}

func (r *rig) wantGone(texts ...string) {
	r.t.Helper()
	for _, text := range texts {
		if left := r.holders(text); left != nil {
			r.t.Errorf("%s remains in %q", text, left)
		}
	}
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

func TestErasureTakesTheClicksOfOtherOwners(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newCookieShop(t)
		r.wantErasure("visitor/phone", true, "2 click, 1 home, 1 login, 1 view")
		r.wantGone("phone")
		r.wantRows("SELECT list FROM a_click", "('M')")
		if got := r.featuresOf("item", "tee"); got != "2 1" {
			t.Errorf("the item has the features %s", got)
		}
	})
}

func TestErasureTakesOnlyUnsharedCookies(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newCookieShop(t)
		r.wantErasure("user/ada", false, "2 login*")
		r.wantGone("ada")
		r.wantRows("SELECT visitor, user FROM a_login ORDER BY 1, 2", "('family', NULL), ('family', 'bob'), ('phone', NULL)")
		r.wantErasure("user/ada", true, "2 click, 1 home, 2 login, 1 view")
		r.wantGone("phone")
		r.wantRows("SELECT visitor, user FROM a_login", "('family', 'bob')")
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
		writes := 0
		r.failErasure(hookRouter{r.Grains.Router, func() error {
			if writes++; writes == 4 { // three writes start the erasure, and the next follows the search
				r.sendAs("login", true, `{"visitor":"phone","user":"bob"}`)
			}
			return nil
		}})
		r.wantKeys(true, "user/ada", "visitor/phone", "taste/phone/tee")
		r.resumeErasures()
		r.wantKeys(true, "visitor/phone", "taste/phone/tee")
		r.wantRows("SELECT visitor, user FROM a_login ORDER BY 1", "('family', 'bob'), ('phone', 'bob')")
	})
}

// resumeErasures runs the workers of the unfinished erasures, and wants none left.
func (r *rig) resumeErasures() {
	r.t.Helper()
	r.sleeps = true
	workers, err := erase.Cleaner{Service: r.Erase}.Workers(r.t.Context())
	r.must(err)
	for _, work := range workers {
		r.must(work(r.t.Context()))
	}
	left, err := r.Erase.Unfinished(r.t.Context())
	if len(workers) == 0 || len(left) > 0 || err != nil {
		r.t.Errorf("%d workers have left %v: %v", len(workers), left, err)
	}
}

// cutRouter fails all writes from one on, as if the gateway had stopped there.
type cutRouter struct {
	routing.Router
	left *int
}

func (r cutRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	if *r.left--; *r.left < 0 {
		return routing.ErrStopping
	}
	return r.Router.Publish(ctx, shard, b, wait)
}

func (r cutRouter) Settle(shard uint64, in *actors.Settle) error {
	if *r.left--; *r.left < 0 {
		return routing.ErrStopping
	}
	return r.Router.Settle(shard, in)
}

func TestInterruptedErasureContinuesByItself(t *testing.T) {
	t.Parallel()
	for writes, done := 2, false; !done && !t.Failed(); writes += 3 {
		inSerialBubble(t, func(t *testing.T) {
			t.Logf("interrupted after %d writes", writes)
			r := newCookieShop(t)
			_, err := apps.New(r.Grains.Catalog, cutRouter{r.Grains.Router, new(writes)}, r).Erase.DeleteEntity(t.Context(),
				&appv1.DeleteEntityRequest{App: "a", Entity: "user", Key: "ada", WithOwners: true})
			if done = err == nil; !done {
				r.resumeErasures()
			}
			r.wantGone("ada", "phone")
			r.wantRows("SELECT visitor, user FROM a_login", "('family', 'bob')")
			r.wantRows("SELECT list FROM a_click", "('M')")
		})
	}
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
		r.wantErasure("user/ada", true, "3 view")
		r.wantRows("SELECT page, visitor FROM a_view", "('news', 'stranger')")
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
		r.wantErasure("user/ada", true, "2 login")
		r.wantKeys(true, "visitor/family")
		r.wantKeys(false, "visitor/phone")
	})
}

func TestErasureWithOwnersTakesTheKeysThatContainAPerson(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, logins)
		r.sendAs("login", true, `{"visitor":"phone","user":"ada","site":"x"}`, `{"visitor":"pc","user":"bob","site":"ada"}`)
		r.wantErasure("user/ada", true, "1 login")
		r.wantRows("SELECT site FROM a_login", "('ada')")
		r.wantKeys(false, "habit/ada/x")
		r.wantKeys(true, "habit/bob/ada")
	})
}

func TestErasureWithOwnersTakesOnlyUnsharedKeysOfABackfill(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, cardsOnly)
		r.send(sale("ada", "own"), sale("ada", "shared"), sale("bob", "shared"))
		r.change(withShops)
		r.wantErasure("card/ada", false, "2 sale")
		r.wantKeys(true, "shop/own")
		r.wantErasure("card/ada", true, "")
		r.wantKeys(false, "shop/own")
		r.wantKeys(true, "shop/shared")
	})
}

func TestErasureRedactsARemovedEntity(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, withShops)
		r.send(sale("ada", "x"))
		r.apply(cardsOnly)
		r.wantErasure("card/ada", false, "1 sale")
		r.wantGone("ada")
	})
}

func TestErasureTakesADisputeThatNamesOnlyAnAlias(t *testing.T) {
	source := strings.NewReplacer("cents: int}", "bank: string}, owner: bank",
		"decide:", "  bank: {key: bank, features: {n: {count: dispute}}}\ndecide:").Replace(aliasApp)
	inAliasRig(t, 2, source, func(r aliasRig) {
		r.sale("ada")
		r.claim("ada", "ch1")
		r.sendApart("dispute", `{"id":"1","charge":"ch1","bank":"b"}`, `{"id":"2","charge":"ch2","bank":"b"}`)
		r.wantErasure("card/ada", true, "1 dispute, 1 result, 1 sale")
		r.wantRows("SELECT charge FROM a_dispute", "('ch2')")
	})
}

func TestErasureRedactsAFiredTimer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		r.order("x", 0)
		r.work(time.Minute)
		r.wantFired("x")
		r.wantErasure("sale/x", false, "1 order*, 1 unpaid*")
		r.wantErasure("user/x", false, "1 order, 1 unpaid")
		r.wantFired("")
	})
}

func TestDeletingAnItemSparesItsVisitors(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newCookieShop(t)
		r.wantErasure("item/tee", true, "2 click, 1 stock, 2 view*")
		r.wantRows("SELECT visitor, item FROM a_view ORDER BY 1", "('guest', NULL), ('phone', NULL)")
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
		r.wantErasure("card/ada", true, "3 note, 1 sale")
		r.wantKeys(false, "shop/own")
		r.wantKeys(true, "shop/counts", "shop/guests")
		r.wantErasure("shop/counts", false, "1 sale*")
		r.wantRows("SELECT card, shop FROM a_sale ORDER BY 1", "(NULL, 'guests'), ('bob', NULL)")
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
		r.wantErasure("card/ada", false, "2 note*")
		r.wantGone(`u0061da`, `"card":"ada"`)
	})
}

func TestErasureKeepsTheOtherSideOfATransfer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, `
app: a
events: {transfer: {fields: {payer: int, payee: int}}}
entities: {account: {roles: {sender: payer, receiver: payee}, features: {n: {count: transfer}}}}`)
		r.sendAs("transfer", true, `{"payer":7,"payee":8}`, `{"payer":8,"payee":7}`, `{"payer":9,"payee":77}`)
		r.wantErasure("account/07", true, "1 transfer, 1 transfer*")
		r.wantRows("SELECT payer, payee FROM a_transfer ORDER BY 1", "(8, NULL), (9, 77)")
	})
}

func TestErasureRedactsLinesAndTimersAndNamesLists(t *testing.T) {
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
		r.wantErasure("guest/bob", false, "1 seat*")
		r.wantGone("bob")
		r.wantRows("SELECT guest FROM a_seat ORDER BY 1", "(NULL), ('eve')")
		res := r.wantErasure("user/ada", false, "1 order, 2 seat")
		if got := fmt.Sprint(res.Lists); got != "[block_list staff]" {
			t.Errorf("got %s", got)
		}
		for _, holder := range r.holders("ada") {
			if !strings.HasPrefix(holder, "granary.list") {
				t.Errorf("the key remains in %s", holder)
			}
		}
	})
}

func TestErasingAShopKeepsEveryPaymentAndLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, notedSales)
		var sales []string
		for card := range 110 {
			sales = append(sales, sale(card%100, "closed"))
		}
		r.send(sales...)
		r.wantErasure("shop/closed", false, "110 sale*")
		r.wantGone("closed")
		r.wantRows("SELECT count(*), count(shop) FROM a_sale", "(110, 0)")
		if got := r.featuresOf("card", "9", "10"); got != "2 1" {
			t.Errorf("the cards have %s sales", got)
		}
	})
}

const devices = `
app: a
events:
  sale: {fields: {id: string, at: time, card: string, device: string, email: string, item: string}, id: id, time: at}
entities:
  card:
    key: card
    features:
      n: {count: sale}
      devices: {distinct: sale.device}
      device: {last: sale.device}
      guests: {count: sale, where: "!has(device)"}
      item: {last: sale.item}
  device: {key: device, features: {n: {count: sale}, email: {last: sale.email}, card: {last: sale.card}}}
decide: {sale: {entity: card, rules: [{name: many, when: card.n > 9, then: decline}]}}
`

func deviceSale(id, minute int, card, device string) string {
	return fmt.Sprintf(`{"id":"sale-%d","at":"2024-03-01T10:%02d:00Z","card":%q,"device":%q,"email":"%[3]s@mail"}`,
		id, minute, card, device)
}

func TestRedactedEventIsRetractedExactly(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, devices)
		r.sendApart("sale", deviceSale(1, 1, "bob", "laptop"), deviceSale(2, 2, "bob", "stolen"),
			`{"id":"3","at":"2024-03-01T10:02:00Z","card":"bob"}`)
		r.wantErasure("device/stolen", false, "1 sale*")
		r.wantGone("stolen")
		if got := r.featuresOf("card", "bob"); got != "3 2 laptop 1 <nil>" {
			t.Errorf("after the deletion, the card has %s", got)
		}
		r.takeBack("sale", "sale-2")
		if got := r.featuresOf("card", "bob"); got != "2 1 laptop 1 <nil>" {
			t.Errorf("after the retraction, the card has %s", got)
		}
	})
}

func TestRetryOfAnErasedEventStaysADuplicate(t *testing.T) {
	for _, withOwners := range []bool{false, true} {
		runInBubble(t, fmt.Sprint(withOwners), func(t *testing.T) {
			r, hers := newLabelRig(t, 2, devices), deviceSale(2, 2, "bob", "stolen")
			r.sendApart("sale", deviceSale(1, 1, "bob", "laptop"), hers)
			_, err := r.Erase.DeleteEntity(t.Context(),
				&appv1.DeleteEntityRequest{App: "a", Entity: "device", Key: "stolen", WithOwners: withOwners})
			r.must(err)
			if res := r.sendAs("sale", true, hers); len(res.Duplicates) != 1 {
				t.Errorf("the retry got %v", res)
			}
			r.wantGone("stolen")
			if got := r.featuresOf("card", "bob"); got != "2 2 laptop 0 <nil>" {
				t.Errorf("the card has %s", got)
			}
		})
	}
}

func TestErasureRemovesValuesFromOtherPeoplesDecisions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, devices)
		r.sendApart("sale", deviceSale(1, 1, "cyril", "kiosk"), deviceSale(2, 2, "adelheid", "kiosk"),
			deviceSale(3, 3, "bob", "kiosk"))
		const seen = `SELECT card, device_email, device_card FROM a_sale_decisions ORDER BY 1`
		r.wantRows(seen, "('adelheid', 'cyril@mail', 'cyril'), ('bob', 'adelheid@mail', 'adelheid'), ('cyril', NULL, NULL)")
		r.wantErasure("card/adelheid", false, "1 sale")
		r.wantGone("adelheid", "sale-2")
		r.wantRows(seen, "('bob', NULL, NULL), ('cyril', NULL, NULL)")
		if got := r.featuresOf("device", "kiosk"); got != "3 bob@mail bob" {
			t.Errorf("the device has %s", got)
		}
	})
}

func TestErasureSparesAnEqualTextOfAnotherField(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, devices)
		r.sendApart("sale", `{"id":"1","card":"bob","device":"4242","item":"4242"}`,
			`{"id":"4242","card":"4242","item":"4242"}`)
		if res := r.wantErasure("device/4242", false, "1 sale*"); res.Mentions != 2 {
			t.Errorf("got %v", res)
		}
		r.wantRows("SELECT id, card, device, item FROM a_sale ORDER BY 1",
			"('1', 'bob', NULL, '4242'), ('4242', '4242', NULL, '4242')")
		if got := r.featuresOf("card", "bob", "4242"); got != "1 1 <nil> 0 4242 1 0 <nil> 1 4242" {
			t.Errorf("the cards have %s", got)
		}
	})
}

func TestTimeToLiveRedactsNothing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		expiring := strings.NewReplacer("{key: device,", "{key: device, ttl: 1d,", "item", "shop", "decline", "review")
		r := newLabelRig(t, 1, expiring.Replace(devices))
		r.sendApart("sale", deviceSale(1, 1, "bob", "laptop"))
		r.sweepAfter(2 * day)
		r.wantKeys(false, "device/laptop")
		r.wantRows("SELECT device FROM a_sale WHERE card = 'bob'", "('laptop')")
	})
}

func TestErasureNamesAFirstThatHadTheKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, strings.Replace(devices, "{last: sale.device}", "{first: sale.device}", 1))
		r.sendApart("sale", deviceSale(1, 1, "bob", "stolen"), deviceSale(2, 2, "bob", "laptop"))
		if res := r.wantErasure("device/stolen", false, "1 sale*"); !slices.Equal(res.Incomplete, []string{"card.device"}) {
			t.Errorf("got %v", res)
		}
	})
}
