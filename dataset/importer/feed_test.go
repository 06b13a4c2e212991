package importer

import (
	"fmt"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// expectFeeds checks the number of recorded feeds, and the newest one.
func (f *feedFixture) expectFeeds(n int, want string) {
	f.T.Helper()
	stats, err := f.GetAppStats(f.T.Context(), &appv1.GetAppStatsRequest{App: f.App})
	if err != nil || len(stats.Feeds) != n || stats.Feeds[0].Time == nil {
		f.T.Fatalf("got %v, %v; want %d feeds", stats.GetFeeds(), err, n)
	}
	feed := stats.Feeds[0]
	got := fmt.Sprintf("%s: %d rows, %d added, %d changed, %d removed", feed.File, feed.Rows, feed.Changes.GetAdded(),
		feed.Changes.GetChanged(), feed.Removed)
	for _, feature := range feed.Changes.GetFeatures() {
		got += fmt.Sprintf(", %s %d", feature.Name, feature.Count)
	}
	if feed.Problem != "" {
		got += "; " + feed.Problem
	}
	if !strings.HasPrefix(got+".", want) {
		f.T.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestAppKeepsItsLatestFeeds(t *testing.T) {
	f := &feedFixture{appFixture: startWith(t, rankedApp)}
	f.expectFeed(rankedHeader+rowsOf(0, 30, "4,5,hats,"), Report{Published: 30})
	f.expectFeeds(1, "feed.csv: 30 rows, 30 added, 0 changed, 0 removed.")

	second := rankedHeader + rowsOf(2, 5, "4,6,hats,") + rowsOf(5, 6, "3,6,hats,") + rowsOf(6, 31, "4,5,hats,")
	f.edit = func(o *Options) { o.DryRun = true }
	f.expectFeed(second, Report{Published: 29, Removed: 2})
	f.expectFeeds(1, "feed.csv: 30 rows")
	f.expectFeed(second, Report{Published: 29, Removed: 2})
	f.expectFeeds(2, "feed.csv: 29 rows, 1 added, 4 changed, 2 removed, price 4, stock 1.")

	soldOut := rankedHeader + rowsOf(1, 31, "0,5,hats,")
	_, _ = f.feed(t.Context(), soldOut)
	f.expectFeeds(3, "feed.csv: 0 rows, 0 added, 0 changed, 0 removed; feed.csv would take 29 of the 29 items out")
	f.edit = func(o *Options) { o.Shrink = true }
	f.expectFeed(soldOut, Report{Published: 30})
	f.expectFeeds(3, "feed.csv: 30 rows, 1 added, 29 changed, 0 removed, stock 29, price 4.")

	for range 8 {
		f.expectFeed(soldOut, Report{Published: 30})
	}
	f.expectFeeds(10, "feed.csv: 30 rows, 0 added, 0 changed, 0 removed.")
}

func TestStockUpdateListsNoDraftAndNoRemovedProduct(t *testing.T) {
	f := &feedFixture{appFixture: startWith(t, `
app: shop
edition: 2
events:
  catalog: {fields: {item: string, stock: int, price: double}, replaces: true}
entities:
  item:
    key: item
    features:
      stock: {last: catalog.stock}
      price: {last: catalog.price, where: has(price)}
      catalog_delisted: {last: catalog.delisted, where: has(price)}
`)}
	const header = "Handle,Title,Variant Inventory Qty,Variant Price,Status\n"
	const kept = header + "a,A,1,5,active\nb,B,2,5,draft\nc,C,3,5,active\n"
	f.expectFeed(kept+"d,D,4,5,active\n", Report{Published: 4})
	f.expectFeed(kept, Report{Published: 3, Removed: 1})
	f.edit = func(o *Options) { o.Complete = nil }
	f.expectFeed("item,stock\na,9\nb,9\nd,9\n", Report{Published: 3})
	f.expectStock("9 - 3 -")
	f.expectFeed(header+"a,A,1,5,active\nb,B,2,5,active\nc,C,3,5,active\nd,D,4,,active\n",
		Report{Published: 4, StillDelisted: 1})
	f.expectStock("1 2 3 -")
}
