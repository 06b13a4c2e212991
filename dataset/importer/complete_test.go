package importer

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/dataset"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const catalogApp = `
app: shop
edition: 2
events:
  catalog: {fields: {item: {type: string, from: product.sku}, stock: int, at: time}, time: at, replaces: true}
  view: {fields: {item: string}}
entities:
  item: {key: item, features: {stock: {last: catalog.stock}, views: {count: view}}}
`

type feedFixture struct {
	appFixture
	// edit, if set, changes the options of the next import.
	edit func(*Options)
	last Import
}

func startFeed(t *testing.T) *feedFixture { return &feedFixture{appFixture: startWith(t, catalogApp)} }

func feedOf(rows ...string) string { return "product.sku,stock\n" + strings.Join(rows, "\n") + "\n" }

func (f *feedFixture) feed(ctx context.Context, file string) (Report, error) {
	f.T.Helper()
	o := f.options(nil)
	o.Complete = &Complete{Started: time.Now()}
	if f.edit != nil {
		f.edit(&o)
		f.edit = nil
	}
	r, err := f.GetApp(ctx, &appv1.GetAppRequest{App: f.App})
	schema := &dataset.AppSchema{Warn: func(string) {}}
	if err != nil || schema.Use(r.App, "catalog") != nil {
		f.T.Fatal(err)
	}
	set, err := schema.Read(ctx, strings.NewReader(file), dataset.Options{Reject: o.Reject})
	if err != nil {
		return Report{}, err
	}
	defer set.Close()
	in := AppEvents(set, r.App, schema, dataset.LabelProtocol{})
	own, reports, err := Merge(ctx, []File{{in, "feed.csv", o.Reject}}, o)
	f.last = own
	return reports[0], err
}

func (f *feedFixture) expectFeed(file string, want Report) {
	f.T.Helper()
	got, err := f.feed(f.T.Context(), file)
	if err != nil || got != want {
		f.T.Fatalf("%.60q: got %+v, %v; want %+v", file, got, err, want)
	}
}

// expectStock takes the stock of the items a, b, c and so on, or - for a delisted one.
func (f *feedFixture) expectStock(want string) {
	f.T.Helper()
	var got []string
	for i := range strings.Fields(want) {
		features := f.Features("item", string(rune('a'+i)), time.Time{})
		if delisted, _ := features["catalog_delisted"].(bool); delisted {
			got = append(got, "-")
		} else {
			got = append(got, fmt.Sprint(features["stock"]))
		}
	}
	if strings.Join(got, " ") != want {
		f.T.Fatalf("got the stock %v, want %s", got, want)
	}
}

func (f *feedFixture) live(event, json string) {
	f.T.Helper()
	_, err := f.SendEvents(f.T.Context(),
		&appv1.SendEventsRequest{App: f.App, Event: event, Events: []string{json}, WaitAll: true})
	if err != nil {
		f.T.Fatal(err)
	}
}

func (f *feedFixture) restock(item string) {
	f.live("catalog", fmt.Sprintf(`{"product":{"sku":%q},"stock":9}`, item))
}

func TestNightlyFeeds(t *testing.T) {
	f := startFeed(t)
	first, second := feedOf("a,1", "b,1", "c,1"), feedOf("a,2", "b,1")
	f.expectFeed(first, Report{Published: 3})
	f.live("view", `{"item":"c"}`)
	f.live("view", `{"item":"d"}`)
	f.edit = func(o *Options) { o.DryRun = true }
	f.expectFeed(second, Report{Published: 2, Removed: 1, HiddenKeys: 1})
	f.expectStock("1 1 1 <nil>")
	f.expectFeed(second, Report{Published: 2, Removed: 1, HiddenKeys: 1})
	f.expectStock("2 1 - -")
	f.expectFeed(first, Report{Published: 3})
	f.expectStock("1 1 1 -")
	if views := f.Features("item", "c", time.Time{})["views"]; views != int64(1) {
		t.Errorf("the item came back with %v views", views)
	}
	f.restock("a")
	f.edit = func(o *Options) { o.Complete = nil }
	f.expectFeed(first, Report{Published: 3})
	f.expectStock("1 1 1")
}

func TestUndoRestoresRemovedItems(t *testing.T) {
	f := startFeed(t)
	f.expectFeed(feedOf("a,1", "b,1"), Report{Published: 2})
	f.expectFeed(feedOf("a,2"), Report{Published: 1, Removed: 1})
	o := f.options(nil)
	i, err := o.Read(t.Context(), f.last.Destination, f.last.ID)
	if err == nil {
		_, err = o.Undo(t.Context(), i)
	}
	if err != nil {
		t.Fatal(err)
	}
	f.expectStock("1 1")
}

func TestItemReturnsWithItsOldRowTime(t *testing.T) {
	f := startFeed(t)
	const one = "product.sku,stock,at\na,1,2024-01-01T00:00:00Z\n"
	const two = one + "b,1,2024-01-02T00:00:00Z\n"
	f.live("view", `{"item":"a"}`)
	f.live("view", `{"item":"b"}`)
	for _, want := range []Report{{Published: 2, HiddenKeys: 1}, {Published: 2, Removed: 1}} {
		f.expectFeed(one+"c,1,2024-01-01T00:00:00Z\n", want)
		f.expectStock("1 -")
		f.expectFeed(two, Report{Published: 2, Removed: 1})
		f.expectStock("1 1 -")
	}
}

func TestRowBeforeItsDelistingIsReported(t *testing.T) {
	f := startFeed(t)
	const one = "product.sku,stock,at\na,1,2024-01-01T00:00:00Z\n"
	const two = one + "b,1,2024-01-02T00:00:00Z\n"
	f.expectFeed(two, Report{Published: 2})
	f.restock("b")
	f.expectFeed(one, Report{Published: 1, Removed: 1})
	f.expectFeed(two, Report{Published: 2, StillDelisted: 1})
	f.expectStock("1 -")
}

func TestDoubtfulFeedRemovesNothing(t *testing.T) {
	f := startFeed(t)
	f.expectFeed(feedOf("a,1", "b,1", "c,1"), Report{Published: 3})
	for file, want := range map[string]string{
		"":                           "empty",
		feedOf():                     "no rows",
		"product.sku,qty\na,1\n":     "every row would clear it",
		feedOf("a,2"):                "lacks 2 of the 3 items",
		feedOf("x,1", "y,1", "z,1"):  "lacks 3 of the 3 items",
		feedOf("a,2") + "b,1":        "ends in the middle of a line",
		feedOf("a,1", "b,1", "c,no"): "no items were removed",
		feedOf("a,1", "b,1", ",1"):   "no items were removed",
	} {
		_, err := f.feed(t.Context(), file)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", file, err, want)
		}
		f.expectStock("1 1 1")
	}
	f.edit = func(o *Options) { o.Shrink = true }
	f.expectFeed(feedOf("a,2"), Report{Published: 1, Removed: 2})
}

// during makes the next import call a function at the start of a phase.
func (f *feedFixture) during(phase string, do func()) {
	f.edit = func(o *Options) {
		o.Progress = func(current string, done, _ int) {
			if current == phase && done == 0 {
				do()
			}
		}
	}
}

func TestLiveRowDuringAFeedKeepsItsItem(t *testing.T) {
	f := startFeed(t)
	f.expectFeed(feedOf("a,1", "b,1", "c,1"), Report{Published: 3})
	f.during("removing", func() { f.restock("c") })
	f.expectFeed(feedOf("a,1", "b,1"), Report{Published: 2})
	f.expectStock("1 1 9")
}

func TestInterruptedFeedResumesUnlessOverwritten(t *testing.T) {
	f := startFeed(t)
	all, fewer := feedOf("a,1", "b,1", "c,1", "d,1"), feedOf("a,2", "b,2", "d,2")
	interrupt := func(file string) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		f.during("removing", cancel)
		if _, err := f.feed(ctx, file); err == nil {
			t.Fatal("the import was not interrupted")
		}
	}
	f.expectFeed(all, Report{Published: 4})
	interrupt(fewer)
	f.expectFeed(all, Report{Published: 4})
	interrupt(fewer)
	f.expectStock("2 2 1 2")
	f.restock("e")
	f.expectFeed(fewer, Report{AlreadyImported: 3, Removed: 1})
	f.expectStock("2 2 - 2 9")
}

func TestFeedOfSeveralPages(t *testing.T) {
	f := startFeed(t)
	var rows []string
	for i := range 2300 {
		rows = append(rows, fmt.Sprintf("i%d,1", i))
	}
	f.expectFeed(feedOf(rows...), Report{Published: 2300})
	f.expectFeed(feedOf(rows[1100:]...), Report{Published: 1200, Removed: 1100})
}

func TestChangeOfADroppedColumnIsNoChange(t *testing.T) {
	f := startApp(t)
	const header = "id,user,shop,note\n"
	f.expect(header+"1,u,s,a\n1,u,s,z\n,v,s,a\n,v,s,b\n", Report{Published: 3}, 3)
	f.expect(header+"1,u,s,c\n,v,s,c\n,v,s,d\n2,u,s,c\n", Report{Published: 1, AlreadyImported: 3}, 4)
	f.expect(header+"1,other,s,a\n", Report{Refused: 1}, 4)
	f.expect(header+",v,s,c\n,v,s,d\n,v,s,e\n", Report{Refused: 3}, 4) // one of them is new
}

func TestImportAcrossChangesOfWhatIsStored(t *testing.T) {
	f := startWith(t, strings.Replace(salesApp, "id: id}", "id: id, store: all}", 1))
	const whole, declared = "id,user,shop,note\n1,u,s,a\n,v,s,a\n", "id,user,shop,note\n2,u,s,a\n,w,s,a\n"
	var warnings []string
	f.warn = func(text string) { warnings = append(warnings, text) }
	f.expect(whole, Report{Published: 2}, 2)
	f.Apply(salesApp)
	f.expect(whole, Report{AlreadyImported: 2}, 2)
	f.expect(declared, Report{Published: 2}, 4)
	f.expect(declared, Report{AlreadyImported: 2}, 4)

	f.Apply(strings.Replace(salesApp, "user: string", "user: string, note: string", 1))
	f.expect(whole, Report{AlreadyImported: 2}, 4)
	f.expect(declared, Report{AlreadyImported: 2}, 4)
	if len(warnings) != 1 || !strings.Contains(warnings[0], "when the app declared other fields") {
		t.Errorf("got the warnings %q", warnings)
	}
}
