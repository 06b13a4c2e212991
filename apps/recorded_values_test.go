package apps_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// ratedSales takes further features and derived values.
func ratedSales(features, derived string) string {
	return fmt.Sprintf(`
app: a
edition: 2
events: {sale: {fields: {id: string, at: time, card: string, shop: string, cents: int}, id: id, time: at}}
lists: {rates: {type: string, columns: {eur: int}}}
entities: {card: {key: card, features: {spent: {sum: sale.cents, over: 1h}, %s}}}
derive: {total: "(card.spent + cents) * lists.rates[shop].eur", %s}
decide: {sale: {rules: [{name: limit, when: total > 100000, then: decline}]}}
`, features, derived)
}

const euroValue = `eur: "cents * lists.rates[shop].eur"`

func (r *rig) setRate(shop string, rate int) {
	_, err := r.Lists.Edit(r.t.Context(), &appv1.EditListRequest{App: "a", List: "rates",
		Add: []*appv1.ListRow{{Key: shop, Json: fmt.Sprintf(`{"eur":%d}`, rate)}}})
	r.must(err)
}

// applyAndSupply includes the round that follows the activation.
func (r *rig) applyAndSupply(source string) {
	r.apply(source)
	r.fill(nil)
	parts, err := r.Backfills.Parts(r.t.Context())
	r.must(err)
	for _, p := range parts {
		r.must(r.run(p, nil))
	}
	time.Sleep(app.Fence)
}

// inJournalAndColumns runs a test on both sources. Its want checks some columns of the training set.
func inJournalAndColumns(t *testing.T, test func(r *rig, want func(columns, rows string))) {
	for _, sealed := range []bool{false, true} {
		t.Run(fmt.Sprint("sealed=", sealed), func(t *testing.T) { // not parallel: the process counts the rows read
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(time.Unix(salesStart, 0).AddDate(1, 0, 0)))
				r := &rig{t: t, sleeps: true}
				o := node.Options{Catalog: testapp.Catalog(), Shards: 1, Now: r.Now}
				if sealed {
					o.Archive.SealBytes, o.Archive.SealAge, o.Archive.MergeSpan = 8<<10, time.Millisecond, time.Microsecond
				}
				r.node = testnode.Start(t, o)
				r.Services = apps.New(o.Catalog, r.node.Router(), r)
				r.apply(ratedSales("", ""))
				r.setRate("s", 2)
				test(r, func(columns, rows string) {
					t.Helper()
					if sealed {
						r.querier().awaitSealed()
						time.Sleep(time.Minute) // for the copies
					}
					before := scan.ColumnRowsRead()
					for _, where := range []string{"", " WHERE event_time BETWEEN '2023-11-14' AND '2023-11-16'"} {
						r.wantRows("SELECT "+columns+" FROM a_sale_features"+where, rows)
					}
					if sealed && scan.ColumnRowsRead() == before {
						t.Error("the export has read no columnar copy")
					}
				})
			})
		})
	}
}

func TestListEditChangesNoSuppliedValue(t *testing.T) {
	inJournalAndColumns(t, func(r *rig, want func(columns, rows string)) {
		r.sendApart("sale", saleOf(1, "ada", "s", 10), saleOf(2, "ada", "unlisted", 50), saleOf(3, "ada", "s", 20))
		r.setRate("s", 3)
		r.applyAndSupply(ratedSales("most: {max: sale.eur, over: 1h}", euroValue))
		r.setRate("s", 5)
		r.sendApart("sale", saleOf(4, "ada", "s", 1))
		r.setRate("s", 7)
		r.setRate("unlisted", 7)
		const rows = "(30, NULL), (NULL, 30), (60, 30), (5, 60)"
		want("eur, card_most", rows)

		r.applyAndSupply(ratedSales("most: {max: sale.eur, over: 2h}", euroValue))
		want("eur, card_most", rows)

		r.takeBack("sale", "3")
		r.sendApart("sale", saleOf(5, "ada", "s", 1))
		want("eur, card_most", "(30, NULL), (NULL, 30), (5, 30), (7, 30)")
	})
}

func TestCorrectionDerivesFromTheListRowsThatWereServed(t *testing.T) {
	inJournalAndColumns(t, func(r *rig, want func(columns, rows string)) {
		r.sendHistory("sale", saleOf(2, "ada", "s", 10), saleOf(3, "ada", "s", 20), saleOf(4, "ada", "unlisted", 1))
		r.setRate("s", 5)
		r.setRate("unlisted", 5)
		want("total", "(20), (60), (NULL)")
		r.takeBack("sale", "2")
		want("total", "(40), (NULL)")
		r.sendHistory("sale", saleOf(1, "ada", "s", 100))
		r.setRate("s", 7)
		want("total", "(500), (240), (NULL)")
	})
}

func TestOwnerHasWholeEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, ratedSales("", ""))
		r.sleeps = true
		r.setRate("s", 2)
		r.sendAs("sale", false, saleOf(1, "ada", "s", 10), saleOf(2, "ada", "s", 20))
		r.applyAndSupply(ratedSales("most: {max: sale.eur}", euroValue))
		r.takeBack("sale", "2")
		var got []string
		whole := eventlog.Join{NeedsSupplied: func(*eventlog.Event) bool { return true }}
		for e, err := range whole.Owned(t.Context(), r.Grains, "a/card/ada", 0) {
			r.must(err)
			for supplied := range plan.DecodeValues(e.Supplied) {
				got = append(got, fmt.Sprint(e.ID, " ", e.Decision.GetOutcome(), " ", supplied.Value))
			}
		}
		if want := []string{"1 approve 20", "2 approve 40"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
