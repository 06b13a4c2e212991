package sql_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/history/group"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/query/sql"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestGatewayReceivesOnlyWantedRows(t *testing.T) {
	f := startGrouped(t)
	f.sendShops()
	check := func(limits map[string]int) {
		for text, rows := range limits {
			f.compare(text)
			if f.received > rows || f.received == 0 {
				t.Errorf("%s: the gateway received %d rows, want at most %d", text, f.received, rows)
			}
		}
	}
	always := map[string]int{
		"SELECT * FROM pay_payment WHERE cents > 295 ORDER BY id":                                       4,
		"SELECT id FROM pay_payment WHERE cents BETWEEN :n AND 105 AND shop != 's0' ORDER BY id":        4,
		"SELECT id FROM pay_payment WHERE shop IN ('s1', 'x') AND cents < 9 ORDER BY id":                3,
		"SELECT id FROM pay_payment WHERE shop GLOB 's2*' ORDER BY id":                                  100,
		"SELECT _json FROM pay_payment_decisions WHERE outcome = 'decline' AND cents < 203 ORDER BY id": 2,
		"SELECT id FROM pay_payment_decisions WHERE rule = 'large' AND card_tries >= 5 ORDER BY id":     99,
		"SELECT * FROM pay_payment ORDER BY cents LIMIT 2 OFFSET 1":                                     3 * groupedShards,
	}
	check(always)
	testapp.Compact(t, f.server.Conn)
	check(always)
	latest := "SELECT * FROM pay_payment_decisions WHERE shop LIKE '%1' ORDER BY event_time DESC LIMIT 2"
	check(map[string]int{latest: 2 * 3 * groupedShards})
	if plan := strings.Join(f.query("EXPLAIN QUERY PLAN "+latest), "\n"); !strings.Contains(plan, "first rows from") {
		t.Errorf("got the plan %s", plan)
	}

	// A retracted payment displaces no other.
	f.retractPayments("299", "298", "297", "296", "295", "294", "293", "292")
	f.expect("SELECT id FROM pay_payment ORDER BY cents DESC LIMIT 1", "291")
}

// The leaders drop what follows the first row, so that row must stay if it is retracted once the statement has begun.
func TestFirstRowIsRetractedDuringTheScan(t *testing.T) {
	f := startGrouped(t)
	for id := 1; id <= 5; id++ {
		f.Send("payment", fmt.Sprintf(`{"id":%d,"card":"c","cents":%d}`, id, 10-id))
	}
	expectFirst := func(want string, beforeScan func(*scan.Request)) {
		t.Helper()
		s := f.prepare("SELECT id FROM pay_payment ORDER BY cents DESC LIMIT 1")
		defer s.Close()
		f.beforeScan = beforeScan
		rows, err := f.run(s, nil)
		if err != nil || len(rows) != 1 || line(rows[0]) != want {
			t.Errorf("got %v, %v, want the payment %s", rows, err, want)
		}
	}
	expectFirst("1", func(*scan.Request) { f.retractPayments("1") })
	expectFirst("2", func(*scan.Request) { f.retractPayments("2") })

	// The gateway notices such a retraction only by a false positive of its own filter. It then suspects a record that
	// it has not named to the leaders.
	nameOthers := func(r *scan.Request) { r.Sieve.Top.Grouping.SeparateRecords = group.Filter([]uint64{1}) }
	expectFirst("1", nameOthers)
	testapp.Compact(t, f.server.Conn)
	expectFirst("1", nameOthers)
	expectFirst("3", nil)
}

// flippingStore inverts one byte of each columnar copy that is read, unless its offset is 0.
type flippingStore struct {
	archive.Store
	offset atomic.Int64
}

func (s *flippingStore) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	body, err := s.Store.Get(ctx, name, offset, length)
	if _, isCopy := layout.SegmentOf(name); !isCopy || err != nil {
		return body, err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if at := int(s.offset.Load()); at > 0 && at < len(data) {
		data[at] ^= 0xff
	}
	return io.NopCloser(bytes.NewReader(data)), err
}

// A copy may prove corrupt after the leader has ranked its rows. They must not count twice when it reads the segment.
func TestFirstRowsOfACorruptCopy(t *testing.T) {
	t.Parallel()
	store := &flippingStore{Store: archive.NewDir(vfs.NewMem(), "archive")}
	f := startGroupedOn(t, store)
	for id := 1; id <= 3; id++ {
		f.Send("payment", fmt.Sprintf(`{"id":%d,"card":"c","shop":"s%[1]d","cents":%d}`, id, 10-id))
	}
	testapp.Compact(t, f.server.Conn)
	objects, err := store.List(t.Context(), "")
	f.must(objects, err)
	var size int64
	for _, o := range objects {
		if _, isCopy := layout.SegmentOf(o.Name); isCopy {
			size = max(size, o.Size)
		}
	}
	if size == 0 {
		t.Fatal("there is no copy")
	}
	s := f.prepare("SELECT shop FROM pay_payment ORDER BY cents DESC LIMIT 2")
	defer s.Close()
	const step = 8 // less than any section
	for offset := size - 1; offset > 0; offset -= step {
		store.offset.Store(offset)
		rows, err := f.run(s, nil)
		if err != nil || len(rows) != 2 || line(rows[0]) != "s1" || line(rows[1]) != "s2" {
			t.Fatalf("with byte %d of %d corrupt: got %v, %v", offset, size, rows, err)
		}
	}
}

// It is not parallel, because the counters are those of the process.
func TestLookupReadsOnlyMatchingCopies(t *testing.T) {
	f := startGroupedAlone(t)
	f.sendShops()
	testapp.Compact(t, f.server.Conn)
	f.Send("payment", `{"id":300,"card":"c1","shop":"rare"}`)
	testapp.Compact(t, f.server.Conn)
	cost := func(text, want string) (requests, rows uint64) {
		requests, rows = columns.Requests(), scan.ColumnRowsRead()
		f.expect(text, want)
		return columns.Requests() - requests, scan.ColumnRowsRead() - rows
	}
	cost("SELECT count(*) FROM pay_payment WHERE shop = 's1'", "100")
	if requests, _ := cost("SELECT count(*) FROM pay_payment WHERE shop = 'none'", "0"); requests > 0 {
		t.Errorf("an unknown value takes %d requests", requests)
	}
	if requests, _ := cost("SELECT id FROM pay_payment WHERE shop = 'rare'", "300"); requests != 1 {
		t.Errorf("a value in one copy takes %d requests", requests)
	}
	if _, rows := cost("SELECT count(*) FROM (SELECT * FROM pay_payment WHERE cents > 300)", "0"); rows > 0 {
		t.Errorf("a condition that no row meets leaves %d rows to decode", rows)
	}

	catalog := sql.NewCatalog(f.cluster.Catalog)
	prepare := func(catalog *sql.Catalog) float64 {
		return testing.AllocsPerRun(3, func() {
			s, err := sql.Prepare(t.Context(), catalog, "SELECT 1", sql.Options{})
			f.must(s, err)
			s.Close()
		})
	}
	var topics []sql.Topic
	for n := range 2000 {
		topics = append(topics, sql.Topic{Name: fmt.Sprint("topic", n)})
	}
	if few, many := prepare(catalog), prepare(catalog.WithTopics(topics...)); many > few+float64(len(topics))/2 {
		t.Errorf("a statement takes %v allocations, and %v beside tables that it does not name", few, many)
	}
}
