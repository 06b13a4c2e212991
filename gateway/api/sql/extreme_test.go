package sql_test

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/dataset/export"
	"github.com/granary-dev/granary/internal/sqlvalue"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const extremes = `
app: pay
events:
  payment:
    fields: {id: int, card: string, cents: {type: int, required: false, signed: true}, fee: double, note: string,
      born: time}
    id: id
entities:
  card:
    key: card
    features:
      total: {sum: payment.cents}
      fees: {sum: payment.fee}
      spread: {stddev: payment.fee}
      note: {last: payment.note}
      notes: {last: payment.note, n: 3}
      oldest: {min: payment.born}
      births: {last: payment.born, n: 3}
derive:
  next: card.total + 1
  doubled: cents * 2
decide:
  payment: {rules: [{name: large, when: card.total > 1000, then: decline}]}
`

func (f *fixture) sendExtremes() {
	for id, members := range []string{
		`"card":"a","cents":9223372036854775807,"fee":1.7e308,"born":"0001-01-01T00:00:00Z"`,
		`"card":"a","cents":2000,"fee":1.7e308,"born":"9999-12-31T23:59:59.999999Z"`,
		`"card":"a","cents":5,"note":"` + strings.Repeat("é", 30_000) + `"`,
		`"card":"a","more":` + strings.Repeat("[", 30_000) + strings.Repeat("]", 30_000),
		`"card":"b","cents":-9223372036854775808,"note":"a\u0000b\ud800","born":-9999999999`,
		`"card":"c","cents":9007199254740993,"more":1` + strings.Repeat("0", 60_000),
		`"card":"c","more":` + strings.Repeat(`{"":`, 5000) + "1e999" + strings.Repeat("}", 5000),
	} {
		f.Send("payment", fmt.Sprintf(`{"id":%d,%s}`, id, members))
	}
}

// exportAll writes a result as Parquet and as JSON, and returns the number of its rows.
func (f *fixture) exportAll(text string) int {
	f.T.Helper()
	res, err := sqlv1.NewSQLServiceClient(f.server.Conn).Query(f.T.Context(), &sqlv1.QueryRequest{Sql: text})
	f.must(res, err)
	spool, err := export.NewSpool(res.Columns, nil, false)
	f.must(spool, err)
	defer spool.Close()
	for _, row := range res.Rows {
		f.must(nil, spool.Add(row))
		for i, v := range row.Values {
			f.must(json.Marshal(sqlvalue.JSON(res.Columns[i], v)))
		}
	}
	f.must(nil, spool.WriteParquet(f.T.Context(), io.Discard, func(int64) {}))
	for i, written := range spool.Columns() {
		declared := res.Columns[i].Type
		overflowed := declared == sqlv1.ColumnType_COLUMN_TYPE_INTEGER && written.Type == sqlv1.ColumnType_COLUMN_TYPE_REAL
		if written.Type != declared && !overflowed {
			f.T.Errorf("%s: %s is written as %v, want %v", text, written.Name, written.Type, declared)
		}
	}
	return len(res.Rows)
}

func TestExtremeEventsBreakNoQuery(t *testing.T) {
	f := start(t, extremes)
	f.sendExtremes()
	for text, want := range map[string]int{
		"SELECT * FROM pay_card":                              3,
		"SELECT *, _json FROM pay_payment ORDER BY born":      7,
		"SELECT *, _json, _scores FROM pay_payment_decisions": 7,
		"SELECT *, _json FROM pay_payment_features":           7,
	} {
		if got := f.exportAll(text); got != want {
			t.Errorf("%s: got %d rows, want %d", text, got, want)
		}
	}
	for _, table := range []string{"pay_payment", "pay_payment_decisions", "pay_payment_features"} {
		f.expect("SELECT sum(_json ->> 'id'), min(json_valid(_json)) FROM "+table, "21 1")
		f.expect("SELECT count(DISTINCT p._json) FROM "+table+" p, json_tree(p._json)", "7")
		f.expect("SELECT note = _json ->> 'note', hex(note) FROM "+table+" WHERE id = 4", "1 610062EFBFBD")
		f.expect("SELECT sum(cents), max(abs(cents)), min(born), max(born) FROM "+table+" WHERE card < 'c' AND id != 4",
			"9.223372036854778e+18 9223372036854775807 0001-01-01 00:00:00 9999-12-31 23:59:59.999999")
	}
	f.expect("SELECT total, fees, length(note) FROM pay_card WHERE key = 'a'", "9.223372036854778e+18 NULL 128")
	f.expect("SELECT _approximate, _incomplete FROM pay_card WHERE key = 'a'",
		`["total"] ["fees","note","notes"]`)
	for _, table := range []string{"pay_payment_decisions", "pay_payment_features"} {
		f.expect("SELECT doubled, _incomplete FROM "+table+" WHERE id = 0", "1.8446744073709552e+19 NULL")
		f.expect("SELECT card_total, card_fees, _incomplete LIKE '%card_fees%' FROM "+table+" WHERE id = 2",
			"9.223372036854778e+18 NULL 1")
	}

	views := sqlv1.NewViewServiceClient(f.server.Conn)
	f.must(views.CreateView(t.Context(), &sqlv1.CreateViewRequest{View: "copy", Start: &pb.Start{Beginning: true},
		Query: &sqlv1.ContinuousQuery{Sql: "SELECT *, _json, _json ->> 'card' FROM pay_payment_decisions"}}))
	testkit.Eventually(t, "a row of the view for each event", func() bool {
		return slices.Equal(f.query("SELECT count(data ->> 'id') FROM copy"), []string{"7"})
	})
}

func TestRowsOfLongTextsFitAResult(t *testing.T) {
	var features []string
	for i := range 24 {
		features = append(features, fmt.Sprintf("f%d: {last: e.note, n: 100, where: id != -%[1]d}", i+1))
	}
	f := start(t, `
app: pay
events: {e: {fields: {id: int, k: string, note: string}}}
entities: {k: {key: k, features: {`+strings.Join(features, ", ")+`}}}`)
	// JSON takes six bytes for each of these characters.
	f.Send("e", slices.Repeat([]string{`{"id":1,"k":"a","note":"` + strings.Repeat(`\u0001`, 250) + `"}`}, 100)...)
	f.Send("e", `{"id":2,"k":"a"}`)
	if f.exportAll("SELECT * FROM pay_k") != 1 || f.exportAll("SELECT * FROM pay_e_features WHERE id = 2") != 1 {
		t.Error("a row is missing")
	}
	f.expect("SELECT json_array_length(f24) FROM pay_k", "100")
	row := f.query("SELECT *, _incomplete FROM pay_k")[0]
	if !strings.HasSuffix(row, `NULL ["f14","f15","f16","f17","f18","f19","f20","f21","f22","f23","f24"]`) {
		t.Errorf("the row ends in %s", row[max(0, len(row)-200):])
	}
}

func TestFieldsAreReadFromTheirPaths(t *testing.T) {
	f := start(t, `
app: pay
events:
  payment: {fields: {card: {type: string, from: [payer.card, pan]}, cents: {type: int, from: items.0.cents}}}
entities: {card: {key: card, features: {spend: {sum: payment.cents}}}}
decide: {payment: {entity: card}}`)
	f.Send("payment", `{"card":"other","payer":{"card":"ada"},"items":[{"cents":5}]}`)
	f.Send("payment", `{"pan":42,"cents":7}`)
	for _, table := range []string{"pay_payment", "pay_payment_decisions", "pay_payment_features"} {
		f.expect("SELECT card, cents FROM "+table+" ORDER BY card", "42 NULL; ada 5")
	}
}
