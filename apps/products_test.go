package apps_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/serve/itemcheck"
	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const sizedShop = `
app: a
edition: 2
events:
  catalog: {fields: {item: string, parent: string, stock: int}, replaces: true}
  order: {fields: {visitor: string, lines: [{sku: string}]}}
  parcel: {fields: {visitor: string, contents: [{item: string}]}}
  shipped: {each: parcel.contents}
  home: {fields: {at: time, visitor: string, cookies: [string], cart: [{sku: string, parent: string}]}, time: at}
entities:
  visitor: {key: visitor, features: {bought: {last: order.lines.sku, n: 8}}}
  item:
    key: item
    features:
      stock: {last: catalog.stock}
      parent: {last: catalog.parent, n: 1}
      with: {together: order.lines.sku, by: visitor}
rank:
  home: {each: item, `

func newSizedShop(t *testing.T, keys string) *rig {
	r := newRig(t, 1, sizedShop+keys+"}")
	r.sendAs("catalog", true, `{"item":"boots-s","parent":"boots","stock":4}`,
		`{"item":"boots-m","parent":"boots","stock":3}`, `{"item":"laces","stock":2}`, `{"item":"cap","stock":1}`)
	return r
}

func TestProductCoversItsSizes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const all = `{"items":["boots-s","boots-m","laces","cap"]`
		r := newSizedShop(t, "from: request, product: item.parent, exclude: [visitor.bought, cart.sku]")
		r.sendAs("order", true, `{"visitor":"ada","lines":[{"sku":"boots-m"},{"sku":"cap"}]}`)
		r.wantList(all+`,"visitor":"ada"}`, "laces")
		r.wantList(all+`,"cart":[{"sku":"boots"},{}]}`, "laces cap")
		r.sleeps = true
		for _, c := range [][2]string{{"boots-s", "boots-m laces cap"}, {"boots", "laces cap"}} {
			_, err := r.Lists.Change(t.Context(), &appv1.ChangeListsRequest{App: "a", Name: "item", Keys: c[:1],
				Action: appv1.ListAction_LIST_ACTION_BLOCK})
			r.must(err)
			r.wantList(all+"}", c[1])
		}
		r.sendAs("catalog", true, `{"item":"boots-m","stock":9}`)
		r.wantList(all+"}", "laces cap")
	})
}

func TestMemberOfLinesIsAListOfKeys(t *testing.T) {
	for from, want := range map[string]string{
		"cart.sku":                    "cap",
		"{item.with: cart.sku}":       "laces",
		"{item.with: visitor.bought}": "cap",
		"{current: item.stock, match: {item.parent: cart.parent}}": "boots-s boots-m",
	} {
		runInBubble(t, from, func(t *testing.T) {
			r := newSizedShop(t, "from: "+from)
			r.sendAs("order", true, `{"visitor":"bob","lines":[{"sku":"laces"},{"sku":"cap"}]}`,
				`{"visitor":"ada","lines":[{"sku":"laces"}]}`)
			r.wantList(`{"visitor":"ada","cart":[{"sku":"cap","parent":"boots"}]}`, want)
		})
	}
}

func TestUnknownItemsAreAProblem(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newSizedShop(t, "from: {item.with: visitor.bought}")
		var board problem.Board
		expect := func(want ...string) {
			t.Helper()
			r.Catalogs.CheckRecent(t.Context(), &board)
			var got []string
			for _, p := range board.List() {
				got = append(got, p.Subject)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("got %v, want %v", board.List(), want)
			}
		}
		send := func(n int, event, lines string) {
			r.sendAs(event, true, slices.Repeat([]string{`{"visitor":"ada",` + lines + `}`}, n)...)
		}
		send(10, "order", `"lines":[{"sku":"CAP-M"}]`)
		expect()
		send(30, "order", `"lines":[{"sku":"cap"}]`)
		expect()
		send(1, "order", `"lines":[{"sku":"CAP-M"}]`)
		send(20, "parcel", `"contents":[{"item":"cap"},{"item":"CAP-L"}]`)
		expect("a/order/lines.sku", "a/parcel/contents.item")
		r.sendAs("catalog", true, `{"item":"CAP-M","stock":0}`)
		expect("a/parcel/contents.item")
		for range time.Hour / itemcheck.Period {
			r.Catalogs.CheckRecent(t.Context(), &board)
		}
		expect()
	})
}

func TestExclusionReadsOtherKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newSizedShop(t, "from: {current: item.stock}, product: item.parent, exclude: {visitor.bought: cookies}")
		var cookies string
		for i := range 999 {
			cookies += fmt.Sprintf(`"c%d",`, i)
		}
		r.sendAs("order", true, `{"visitor":"phone","lines":[{"sku":"boots-m"}]}`)
		r.wantList(`{}`, "boots-s boots-m laces cap")
		r.wantList(`{"cookies":[`+cookies+`"phone"]}`, "laces cap")
		r.wantFailures(`{"cookies":[` + cookies + `"phone"]}`)
		r.wantFailures(`{"cookies":[`+cookies+`"tablet","phone"]}`, "exclude")
		r.wantList(`{"cookies":[`+cookies+`"tablet","phone"]}`, "")
	})
}

func (r *rig) wantFailures(request string, want ...string) {
	r.t.Helper()
	res, err := r.tryRank(request)
	r.must(err)
	if !slices.Equal(res.Ranking.Failed, want) {
		r.t.Errorf("%s: got %v, want the failures %v", request, res.Ranking, want)
	}
}

func TestRequestBeforeTheCatalogFails(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newSizedShop(t, `from: {current: item.stock}, where: "has(item.stock) && !has(visitor)"`)
		early := fmt.Sprintf(`{"at":%q}`, r.Now().Add(-time.Hour).Format(time.RFC3339))
		r.wantFailures(early, "time")
		r.wantList(`{}`, "boots-s boots-m laces cap")
		r.wantFailures(early, "time")
		r.wantFailures(`{"visitor":"ada"}`)
	})
}
