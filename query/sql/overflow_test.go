package sql

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"
)

func TestOverflowGivesAReal(t *testing.T) {
	const largest = "(9223372036854775807)"
	for query, want := range map[string][]string{
		"SELECT sum(column1) FROM (VALUES " + largest + ", (1))":              {"9.223372036854776e+18r"},
		"SELECT sum(column1) FROM (VALUES " + largest + ", (1), (-2))":        {"9223372036854775806"},
		"SELECT sum(-column1) FROM (VALUES " + largest + ", " + largest + ")": {"-1.8446744073709552e+19r"},
		"SELECT sum(column1) OVER (ROWS 1 PRECEDING) FROM (VALUES " + largest + ", (1), (2))": {
			"9223372036854775807", "9.223372036854776e+18r", "3"},
		"SELECT abs(-9223372036854775808)": {"9.223372036854776e+18r"},
	} {
		expect(t, builtin, Input{}, query, want...)
	}
}

func TestSumAndAbsEqualThoseOfSQLite(t *testing.T) {
	plain, err := sqlite3.Open(":memory:")
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	c, random := builtin, rand.New(rand.NewPCG(1, 2))
	values := []string{"NULL", "0", "7", "-3", "9007199254740993", "0.1", "-2.5", "1e16", "-1e16", "'4'", "'1.5'", "'x'"}
	for range 40 {
		rows := make([]string, 1+random.IntN(6))
		for i := range rows {
			rows[i] = "(" + values[random.IntN(len(values))] + ")"
		}
		for _, columns := range []string{
			"quote(sum(column1)), quote(sum(DISTINCT column1)), quote(sum(column1) FILTER (WHERE 0))",
			"quote(abs(column1)), sum(column1 % 100) OVER w, sum(column1 % 8 * 0.5) OVER w",
		} {
			query := fmt.Sprintf("SELECT %s FROM (VALUES %s) WINDOW w AS (ROWS 1 PRECEDING)",
				columns, strings.Join(rows, ","))
			stmt, _, err := plain.Prepare(query)
			if err != nil {
				t.Fatal(err)
			}
			var want []string
			for stmt.Step() {
				want = append(want, format(resultRow(stmt, stmt.ColumnCount())))
			}
			got, err := try(t.Context(), c, query, Options{}, Input{})
			if stmt.Close() != nil || err != nil || !slices.Equal(got, want) {
				t.Fatalf("%s: got %v, %v; want %v", query, got, err, want)
			}
		}
	}
}
