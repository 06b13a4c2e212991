package apps_test

import (
	"flag"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// A year of hourly seals leaves a segment for each hour of the last week, and one for each earlier day.
var seals = flag.Int("seals", 7*24+358, "`number` of segments in a year; 8760 is a year without merges")

const salesPerSeal = 4

// sealedYear stores sales up to 2024-03-30. Those of each seal have their own amount.
func sealedYear(t *testing.T) *querier {
	r, store := &rig{t: t}, archive.NewDir(vfs.NewMem(), "archive")
	o := node.Options{Catalog: testapp.Catalog(), Shards: 1, DataDir: "data", FS: vfs.NewMem(), Now: r.Now}
	o.Archive.Shared, o.Archive.SealAge, o.Archive.MergeSpan = store, time.Millisecond, time.Microsecond
	r.node = testnode.Start(t, o)
	r.Services = apps.New(o.Catalog, r.node.Router(), r)
	r.apply(`
app: a
events: {sale: {fields: {ref: int, at: time, card: string, cents: int}, id: ref, time: at}}
entities:
  card: {key: card, features: {n: {count: sale, over: 1d}}}
  price: {key: cents, features: {n: {count: sale, where: ref < 0}}}
decide: {sale: {rules: [{name: busy, when: card.n > 99, then: decline}]}}`)
	last, step := time.Date(2024, 3, 30, 0, 0, 0, 0, time.UTC), 365*24*time.Hour/time.Duration(*seals)
	for n := range *seals {
		sales := make([]string, salesPerSeal)
		for i := range sales {
			sales[i] = fmt.Sprintf(`{"ref":%d,"at":%d,"card":"c%d","cents":%d}`, n*salesPerSeal+i,
				last.Add(-step*time.Duration(*seals-1-n)).Unix(), i, n)
		}
		r.sendHistory("sale", sales...)
		time.Sleep(3 * time.Second)
	}
	time.Sleep(time.Minute)
	objects, err := store.List(t.Context(), "")
	r.must(err)
	copies := 0
	for _, o := range objects {
		if _, ok := layout.SegmentOf(o.Name); ok {
			copies++
		}
	}
	if copies < *seals {
		t.Fatalf("there are only %d copies", copies)
	}
	return r.querier()
}

// It is not parallel, because the counts are those of the process.
func TestQuestionsOfAYearOfSmallSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		q, all := sealedYear(t), *seals*salesPerSeal
		for where, want := range map[string]struct{ rows, read int }{
			"outcome = 'approve'": {all, all},
			"cents = 100":         {salesPerSeal, all / 20},
			"at >= '2024-03-30'":  {salesPerSeal, salesPerSeal},
		} {
			records, rows := scan.RecordsRead(), scan.ColumnRowsRead()
			got := len(q.rows("SELECT cents FROM a_sale_decisions WHERE " + where))
			records, rows = scan.RecordsRead()-records, scan.ColumnRowsRead()-rows
			if got != want.rows || records > 0 || rows > uint64(want.read) {
				t.Errorf("%s: got %d rows from %d records and %d rows of copies, want %v", where, got, records, rows, want)
			}
		}
		before := rowsRead()
		res := q.r.erase("price", "100")
		if read := rowsRead() - before; res.Redacted["sale"] != salesPerSeal || read > uint64(all/20) {
			t.Errorf("a deletion found %v in %d rows", res.Redacted, read)
		}
	})
}
