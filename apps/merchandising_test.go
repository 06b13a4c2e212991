package apps_test

import (
	"fmt"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const merchandised = `
app: a
edition: 2
events:
  sale: {fields: {shop: string, stock: int}, replaces: true}
  home: {fields: {card: string}}
lists: {promoted: {type: string, columns: {position: int}}}
entities: {shop: {key: shop, features: {stock: {last: sale.stock}}}}
rank:
  home: {each: shop, from: request, pin: lists.promoted,
    score: {most: shop.stock, least: -shop.stock}, shares: {least: 0}, split: card}
`

func TestBlockedItemStaysHiddenThroughAFeedAndAnEdit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const request = `{"items":["a","b","c"]}`
		r := newRig(t, 1, merchandised)
		feed := func() { r.send(`{"shop":"a","stock":3}`, `{"shop":"b","stock":2}`, `{"shop":"c","stock":1}`) }
		change := func(action appv1.ListAction) {
			_, err := r.Lists.Change(t.Context(), &appv1.ChangeListsRequest{App: "a", Name: "shop", Keys: []string{"c"},
				Action: action})
			r.must(err)
		}
		feed()
		r.sleeps = true
		_, err := r.Lists.Edit(t.Context(), &appv1.EditListRequest{App: "a", List: "promoted",
			Add: []*appv1.ListRow{{Key: "c", Json: `{"position":1}`}}})
		r.must(err)
		r.wantList(request, "c a b")
		change(appv1.ListAction_LIST_ACTION_BLOCK)
		feed()
		r.apply(strings.Replace(merchandised, "card: string", "card: string, page: int", 1))
		r.wantList(request, "a b")

		page, err := r.Catalogs.ListItems(t.Context(), &appv1.ListItemsRequest{App: "a", Event: "sale", Key: "c"})
		if err != nil || len(page.Items) != 1 || page.Items[0].Key != "c" {
			t.Errorf("the catalogue has %v, %v", page, err)
		}

		preview := &appv1.PreviewEventRequest{App: "a", Event: "home", Json: request, Why: []string{"c"}, Variant: "least"}
		list, missing, err := r.Rankings.Preview(t.Context(), r.app(), preview)
		if err != nil || list.Items[0].Key != "b" || fmt.Sprint(missing[0].Reasons) != "[blocked]" {
			t.Errorf("got %v, %v, %v", list, missing, err)
		}
		preview.Variant = "leest"
		_, _, err = r.Rankings.Preview(t.Context(), r.app(), preview)
		if !strings.Contains(fmt.Sprint(err), `did you mean "least"`) {
			t.Errorf("got %v", err)
		}
		change(appv1.ListAction_LIST_ACTION_UNLIST)
		r.wantList(request, "c a b")
	})
}
