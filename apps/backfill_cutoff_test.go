package apps_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const (
	// The ids of saleOf are minutes.
	dayOfSales  = 24 * 60
	hourlySales = "recent: {count: sale, over: 1h}, "
)

func withShopFeatures(features string) string {
	return strings.Replace(unlabelled, "shop, features: {", "shop, features: {"+features, 1)
}

// everyTenMinutes returns the minutes of n sales. Each is up to two hours out of order.
func everyTenMinutes(n int) []int {
	random, minutes := rand.New(rand.NewPCG(1, 2)), make([]int, n)
	for i := range minutes {
		minutes[i] = 10 * i
	}
	for chunk := range slices.Chunk(minutes, 12) {
		random.Shuffle(len(chunk), func(i, j int) { chunk[i], chunk[j] = chunk[j], chunk[i] })
	}
	return minutes
}

// sellAt sends a sale at each minute, to the shop minute % shops.
func (r *rig) sellAt(minutes []int, shops int) {
	r.t.Helper()
	for chunk := range slices.Chunk(minutes, 100) {
		var events []string
		for _, minute := range chunk {
			events = append(events, saleOf(minute, minute%97, minute%shops, 1))
		}
		r.sendAs("sale", false, events...)
	}
	all := barrier.Barrier{}
	for shard := range r.shards {
		all[uint64(shard+1)] = 0
	}
	r.must(r.Barrier.AwaitDelivery(r.t.Context(), all))
}

func (r *rig) recentAt(shop, minute int) (value int64, complete bool) {
	r.t.Helper()
	res, err := r.Reads.Features(r.t.Context(),
		&appv1.GetFeaturesRequest{App: "a", Entity: "shop", Features: []string{"recent"},
			Keys: []string{fmt.Sprint(shop)}, At: &timestamppb.Timestamp{Seconds: int64(salesStart + 60*minute)}})
	r.must(err)
	return res.Rows[0].Values[0].GetIntValue(), len(res.Rows[0].Incomplete) == 0
}

func (r *rig) wantRecent(shop, minute int, want int64) {
	r.t.Helper()
	if got, complete := r.recentAt(shop, minute); got != want || !complete {
		r.t.Fatalf("shop %d at minute %d has %d (complete: %t), want %d", shop, minute, got, complete, want)
	}
}

func (r *rig) wantSkipped(minute int) {
	r.t.Helper()
	if got, complete := r.recentAt(0, minute); got != 0 || complete {
		r.t.Fatalf("minute %d has %d (complete: %t), want it skipped", minute, got, complete)
	}
}

// backfillCost counts the work of a new feature on a sealed history of sales.
func backfillCost(t *testing.T, sales int) (records uint64, sends int) {
	r, catalog := &rig{t: t, shards: 1}, testapp.Catalog()
	r.node = testnode.Start(t, node.Options{Catalog: catalog, Shards: 1, DataDir: "data", FS: vfs.NewMem(), Now: r.Now,
		Archive: node.ArchiveOptions{Policy: archiver.Policy{SealBytes: 64 << 10, SealAge: time.Second}}})
	r.Services = apps.New(catalog, r.node.Router(), r)
	r.apply(unlabelled)
	// The recent sales follow a seal, so the count does not depend on where a block ends.
	minutes, old := everyTenMinutes(sales), sales-400
	r.sellAt(minutes[:old], 499)
	page, err := scan.ReadPage(t.Context(), r.Grains.Caller, eventlog.Request("a"), &scanv1.Cursor{})
	r.must(err)
	testkit.Eventually(t, "the seal", func() bool {
		r.ahead.Add(int64(time.Second))
		floor, err := r.node.Store().Floor(1)
		return err == nil && floor.Index >= page.Next.End
	})
	r.sellAt(minutes[old:], 499)
	r.apply(withShopFeatures(hourlySales))
	before := scan.RecordsRead()
	r.must(r.Backfills.Run(t.Context(), r.parts()[0], func(_ context.Context, _ string, n, _ int) (func(), error) {
		sends += n
		return func() {}, nil
	}))
	return scan.RecordsRead() - before, sends
}

// The count of records is process-wide, so this test is not parallel.
func TestBackfillCostFollowsTheWindow(t *testing.T) {
	records, sends := backfillCost(t, 1500)
	moreRecords, moreSends := backfillCost(t, 15_000)
	t.Logf("%d records and %d sends; with ten times the history, %d and %d", records, sends, moreRecords, moreSends)
	if sends == 0 || moreSends > sends+12 || moreRecords > 2*records {
		t.Error("the cost grows with the history")
	}
}

func TestSkippedHistoryIsRightOrIncomplete(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const sales, last, shops = 3600, 35990, 101
		r := newRig(t, 2, unlabelled)
		// Neither a very late event nor a live one moves the cutoff of an import.
		minutes := append(everyTenMinutes(sales), 5, int(r.Now().Unix()-salesStart)/60)
		r.sellAt(minutes, shops)
		r.settles = true
		r.apply(withShopFeatures(hourlySales))
		later := []int{last + 10, last + 20, last - 1001, 701}
		r.sellAt(later, shops)
		r.fill(nil)
		minutes = append(minutes, later...)
		count := func(shop, at int) (n int64) {
			for _, minute := range minutes {
				if minute%shops == shop && at-60 < minute && minute <= at {
					n++
				}
			}
			return n
		}
		r.wantSkipped(0)
		for at := last - 4*dayOfSales; at < last+100; at += 10 {
			shop := (at - 50) % shops // it has the first sale of the window
			got, complete := r.recentAt(shop, at)
			if complete && got != count(shop, at) || !complete && at >= last-dayOfSales {
				t.Fatalf("minute %d has %d (complete: %t), want %d", at, got, complete, count(shop, at))
			}
		}
	})
}

func TestSkippedHistoryServesTrainingAndWiderWindows(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, unlabelled)
		r.sellAt(everyTenMinutes(1500), 1)
		r.apply(withShopFeatures(hourlySales))
		r.fill(nil)
		r.wantSkipped(600)

		a, rows := r.app(), int64(0)
		scanner := &scan.Cluster{Catalog: r.Grains.Catalog, Router: r.node.Router(), Now: r.Now}
		reader := &history.Reader{App: a, Locate: r.Locate, Scanner: scanner, Scanned: new(atomic.Uint64)}
		column := a.Active.Event("sale").Target("shop").FirstColumn
		q := training.Query{App: a.App, Event: a.Active.Event("sale"), Columns: []int{column},
			ExpiredBefore: reader.ExpiredBefore(a.State.Active)}
		for row, err := range q.RowsOf(t.Context(), reader) {
			r.must(err)
			if row.Values[column] != min(rows, 5) || row.Precisions[column] != aggregate.Exact {
				t.Fatalf("row %d has %v with precision %d", rows, row.Values[column], row.Precisions[column])
			}
			rows++
		}
		if rows != 1500 {
			t.Errorf("the training set has %d rows", rows)
		}

		r.apply(withShopFeatures("recent: {count: sale, over: 7d}, "))
		r.fill(nil)
		r.wantRecent(0, 14990, 7*dayOfSales/10)
	})
}

func TestHistoryImportedAfterACutoffIsExportedComplete(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, unlabelled)
		r.sellAt(everyTenMinutes(1500), 1)
		r.settles = true
		r.apply(withShopFeatures(hourlySales) + "derive: {twice: 2 * shop.recent}\ndecide: {sale: {otherwise: pay}}\n")
		r.fill(nil)
		time.Sleep(app.MaxAge) // the shard's copy of the app must have the new version
		r.store("sale", true, saleOf(605, 1, 0, 1))
		_, err := r.Send(t.Context(),
			&appv1.SendEventsRequest{App: "a", Event: "sale", Events: []string{saleOf(905, 1, 0, 1)}, FromFile: true})
		r.must(err)
		q := r.querier()
		if len(q.rows("SELECT 1 FROM a_sale_decisions WHERE _incomplete LIKE '%shop_recent%'")) != 2 {
			t.Fatal("the decisions have not missed the skipped sales")
		}
		for _, id := range []string{"605", "905"} {
			got := q.rows("SELECT shop_recent, twice FROM a_sale_features WHERE id = '" + id + "'")
			if !slices.Equal(got, q.rows("SELECT 6, 12")) {
				t.Errorf("sale %s has %v", id, got)
			}
		}
	})
}

func TestBackfillWithoutACutoff(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		sales int
		next  string
	}{
		"small history": {sales: 1000, next: withShopFeatures(hourlySales)},
		"no window":     {sales: 1500, next: withShopFeatures(hourlySales + "spent: {sum: sale.cents}, ")},
		"new label":     {sales: 1500, next: withShopFeatures(hourlySales) + fraudLabel},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newRig(t, 1, unlabelled)
			r.sellAt(everyTenMinutes(test.sales), 1)
			r.apply(test.next)
			r.fill(nil)
			r.wantRecent(0, 600, 6)
		})
	}
}

func TestBackfillAfterTheTimeFieldChanged(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, storingAll(unlabelled))
		r.sendAs("sale", true, fmt.Sprintf(`{"id":"x","at":60,"paid":%d,"card":"1","shop":"0"}`, salesStart+60*14990))
		r.sellAt(everyTenMinutes(1500), 1)
		for _, source := range []string{unlabelled, withShopFeatures(hourlySales)} {
			r.apply(strings.Replace(source, "at: time", "at: {type: time, from: [paid, at]}", 1))
			r.fill(nil)
		}
		r.wantRecent(0, 14990, 7)
	})
}

func TestCutoffKeepsRecentLabels(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, labelled(""))
		r.sellAt(everyTenMinutes(1500), 1)
		for _, id := range []int{600, 14980} {
			r.sendAs("report", true, fmt.Sprintf(`{"sale":"%d","fraud":true,"at":%d}`, id, salesStart+60*id))
		}
		r.apply(labelled("recent: {count: fraud, over: 1h}, "))
		r.fill(nil)
		r.wantRecent(0, 14990, 1)
		r.wantSkipped(600)
	})
}

func TestCutoffSurvivesACrashAndASplit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const sales = 3000
		r := newRig(t, 1, unlabelled)
		minutes := make([]int, sales)
		for i := range minutes {
			minutes[i] = i
		}
		r.sellAt(minutes, sales)
		r.apply(withShopFeatures(hourlySales))
		r.commitOnce()
		r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
		r.node.Kill()
		r.start()
		r.sellAt(everyTenMinutes(1200)[900:], 1) // a new probe would now choose a later cutoff
		_, err := r.node.Split(t.Context(), 1)
		r.must(err)
		r.fill(nil)
		r.wantSkipped(0)
		for _, minute := range minutes[sales-dayOfSales:] {
			r.wantRecent(minute, minute, 1)
		}
	})
}

func TestBackfillCreatesKeysWithOnlyOldEvents(t *testing.T) {
	t.Parallel()
	withoutShops, _, _ := strings.Cut(unlabelled, "  shop:")
	shops := func(features string) string {
		return withoutShops + "  shop: {key: shop, features: {" + features + "}}\n"
	}
	const large = "large: {count: sale, where: cents > 1000}"
	for name, versions := range map[string][2]string{
		"new entity":      {withoutShops, shops(hourlySales)},
		"filtered entity": {shops(large), shops(hourlySales + large)},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newRig(t, 1, versions[0])
			r.sellAt([]int{1}, 2)
			r.sellAt(everyTenMinutes(1500), 1)
			r.apply(versions[1])
			r.fill(nil)
			r.wantRecent(1, 1, 1)
		})
	}
}
