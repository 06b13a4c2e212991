package sql_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/history/scan"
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
