package importer

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const rankedApp = `
app: shop
edition: 2
events:
  catalog: {fields: {item: string, stock: int, price: double, category: string, sale: double}, replaces: true}
  home: {fields: {budget: double, category: string}}
  offers: {fields: {budget: double}}
entities:
  item:
    key: item
    features:
      stock: {last: catalog.stock}
      price: {last: catalog.price, where: "has(price) || has(category) || !has(stock)"}
      category: {last: catalog.category, where: "has(price) || has(category) || !has(stock)"}
      sale: {last: catalog.sale, where: "has(price) || has(category) || !has(stock)"}
rank:
  home:
    each: item
    from: {current: item.stock, match: {item.category: category}}
    where: item.stock > 0 && item.price <= budget
  offers: {each: item, from: {current: item.stock}, where: item.stock > 0 && has(item.sale)}
`

// rowsOf gives the same cells to the items with the numbers from first to before end.
func rowsOf(first, end int, cells string) (rows string) {
	for i := first; i < end; i++ {
		rows += fmt.Sprintf("i%d,%s\n", i, cells)
	}
	return rows
}

const rankedHeader = "item,stock,price,category,sale\n"

func TestFeedThatEmptiesTheListsIsRefused(t *testing.T) {
	f := &feedFixture{appFixture: startWith(t, rankedApp)}
	soldOut := rowsOf(30, 100, "0,5,hats,")
	f.expectFeed(rankedHeader+rowsOf(0, 12, "4,5,hats,3")+rowsOf(12, 30, "4,5,hats,")+soldOut, Report{Published: 100})
	for _, c := range []struct {
		rows, want string
		partial    bool
	}{
		{rows: rowsOf(0, 100, ",5,hats,"), want: "30 of the 30 items out of the lists, mostly because they would fail " +
			"item.stock > 0"},
		{rows: rowsOf(0, 16, "0,5,hats,"), want: "16 of the 30 items", partial: true},
		{rows: rowsOf(0, 100, "4,,hats,"), want: "it clears item.price"},
		{rows: rowsOf(0, 100, "4,5,,"), want: "it clears item.category"},
		{rows: soldOut, want: "it lacks them"},
		{rows: rowsOf(10, 16, "0,5,hats,") + rowsOf(16, 30, "4,5,hats,") + soldOut, want: "16 of the 30 items"},
	} {
		if c.partial {
			f.edit = func(o *Options) { o.Complete = nil }
		}
		report, err := f.feed(t.Context(), rankedHeader+c.rows)
		if !strings.Contains(fmt.Sprint(err), c.want) || report != (Report{}) {
			t.Errorf("got %+v, %v; want %s", report, err, c.want)
		}
	}
	if got := f.Features("item", "i0", time.Time{}); got["stock"] != int64(4) || got["price"] != 5.0 {
		t.Fatalf("a refused feed has left %v", got)
	}
	// The sale ends and some items sell out, which together affects half of the items.
	f.expectFeed(rankedHeader+rowsOf(0, 15, "0,5,hats,")+rowsOf(15, 30, "4,5,hats,")+soldOut, Report{Published: 100})
	f.edit = func(o *Options) { o.Shrink = true }
	f.expectFeed(rankedHeader+rowsOf(0, 100, ",5,hats,"), Report{Published: 100})
}

func TestFileOfStockKeepsThePrices(t *testing.T) {
	f := &feedFixture{appFixture: startWith(t, rankedApp)}
	f.expectFeed(rankedHeader+rowsOf(0, 3, "4,5,hats,"), Report{Published: 3})
	f.expectFeed("item,stock\n"+rowsOf(0, 3, "7"), Report{Published: 3})
	_, err := f.feed(t.Context(), "item,stock,cost,category,sale\n"+rowsOf(0, 3, "8,5,hats,"))
	if !strings.Contains(fmt.Sprint(err), "no column for the field price") {
		t.Errorf("a renamed column: %v", err)
	}
	if got := f.Features("item", "i0", time.Time{}); got["stock"] != int64(7) || got["price"] != 5.0 {
		t.Errorf("got %v", got)
	}
}
