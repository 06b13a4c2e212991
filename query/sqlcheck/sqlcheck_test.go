package sqlcheck

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func payments(table string) []Column {
	if table != "pay" {
		return nil
	}
	return []Column{
		{Name: "at", Type: sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP},
		{Name: "card", Type: sqlv1.ColumnType_COLUMN_TYPE_TEXT},
		{Name: "state", Type: sqlv1.ColumnType_COLUMN_TYPE_TEXT, Choices: []string{"STATE_OPEN"}},
		{Name: "cents", Type: sqlv1.ColumnType_COLUMN_TYPE_INTEGER},
		{Name: "amount", Type: sqlv1.ColumnType_COLUMN_TYPE_REAL},
		{Name: "fraud", Type: sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN, Hidden: true},
		{Name: "data", Type: sqlv1.ColumnType_COLUMN_TYPE_JSON},
		{Name: "failed", Type: sqlv1.ColumnType_COLUMN_TYPE_JSON},
		{Name: "_failed", Type: sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN, Hidden: true},
		{Name: "_bad", Type: sqlv1.ColumnType_COLUMN_TYPE_INTEGER, Hidden: true},
		{Name: "_bad_mature", Type: sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN, Hidden: true},
	}
}

// statementOf takes a statement, or the results of a query of pay.
func statementOf(s string) string {
	if strings.Contains(s, "SELECT") {
		return s
	}
	return "SELECT " + s + " FROM pay; -- end"
}

// mistakes each have a part of their refusal.
var mistakes = [][2]string{
	{"at >= current_date - 7", "current_date - 7: " + yearOnly + "write date(current_date, '-7 days')"},
	{"now() + cents", "datetime(now(), '+N days')"},
	{"1 + '2024-03-01'", "unixepoch(TIME)"},
	{"(max(at) - min(at)) / 60", "unixepoch(max(at)) - unixepoch(min(at))"},
	{"at - lag(at) OVER (ORDER BY at)", "unixepoch(at)"},
	{"CASE WHEN fraud THEN at END - 1", "datetime("},
	{"coalesce(at, '2024-03-01') / 3600", "date_trunc"},
	{"time(at) - '09:00'", "only its hour"},
	{"card + ' x'", "||"},
	{"-at", "DESC"},
	{"avg(_bad)", "avg(_bad): young rows have only some of their labels, so their rate is wrong; add WHERE _bad_mature"},
	{"avg(coalesce(pay._bad, 0))", "WHERE _bad_mature"},
	{"100.0 * sum(_bad) / nullif(count(*), 0)", "WHERE _bad_mature"},
	{"1.0 * sum(cents) FILTER (WHERE _bad) / sum(cents)", "WHERE _bad_mature"},
	{"SELECT avg(b) FROM (SELECT _bad AS b FROM pay)", "WHERE _bad_mature"},
	{"SELECT avg(b) FROM (SELECT coalesce(_bad, 0) AS b FROM pay)", "WHERE _bad_mature"},
	{"WITH g AS (SELECT sum(_bad) AS b, count(*) AS n FROM pay) SELECT 1.0 * b / n FROM g", "WHERE _bad_mature"},
	{"SELECT avg(_bad) FROM pay -- WHERE _bad_mature", "WHERE _bad_mature"},
	{"sum(card)", "CAST(card AS REAL)"},
	{"card > 9", "compares as text"},
	{"card BETWEEN 9 AND 10", "compares as text"},
	{"SELECT avg(c) FROM (SELECT card AS c FROM pay)", "CAST(c AS REAL)"},
	{"avg(at)", "unixepoch(at)"},
	{"CAST(at AS DATE)", "write date(at)"},
	{"CAST(data ->> 'at' AS timestamp with time zone)", "write datetime(data ->> 'at')"},
	{"CAST(at AS BIGINT)", "unixepoch(at)"},
	{"CAST(card AS STRING)", "CAST(card AS TEXT)"},
	{"datetime('now', '-2 weeks')", "'-14 days'"},
	{"date(at, '-' || cents || ' weeks')", "'-7 days'"},
	{"date('now', '-1 month', 'start of month')", "'floor'"},
	{"date(current_date, '-3 months')", "'floor'"},
	{"date(now(), '-3 months')", "'floor'"},
	{"date(at, '+1 month')", "'floor'"},
	{"strftime('%Y-%m', date_trunc('month', at, card))", "the day before"},
	{"date(at) >= '2026-12-01 00:00 Europe/Berlin'", "name of a zone"},
	{"at >= timezone('Europe/Berlin', '2026-12-01')", "local time"},
	{"CAST(cents AS NUMERIC) / 100", "fraction"},
	{"sum(cents / 100)", "fraction"},
	{"state = 'open'", "'STATE_OPEN'"},
	{"SELECT card, state, sum(cents) FROM pay GROUP BY card", "min(state)"},
	{"SELECT card, sum(cents) cents FROM pay GROUP BY card HAVING cents > 5", "write sum(cents)"},
	{"SELECT card, max(at), sum(fraud) AS fraud FROM pay GROUP BY 1 HAVING count(*) > 1 AND fraud", "write sum(fraud)"},
	{"SELECT card FROM pay p GROUP BY card HAVING p.cents > 5", "arbitrary row"},
	{"sum(CASE WHEN card = 'JPY' THEN cents ELSE cents / 100 END)", "fraction"},
	{"avg(iif(fraud, coalesce(cents / 100, 0), 0))", "fraction"},
	{"round(cents, -3)", "round((cents) / 1000.0) * 1000"},
	{"count(*) FILTER (WHERE failed)", "_failed"},
	{"SELECT 1 FROM pay WHERE failed", "_failed"},
	{"SELECT 1 FROM (SELECT * FROM pay) WHERE cents > 5 AND NOT failed", "_failed"},
	{"fraud OR failed", "_failed"},
	{"failed = false", "_failed"},
	{"failed IS true", "_failed"},
	{"CASE WHEN failed THEN 1 END", "_failed"},
	{"avg(failed)", "_failed"},
	{"CAST(failed AS INT)", "_failed"},
	{"data + 1", "->>"},
	{"failed = 'large'", "json_each(COLUMN)"},
	{"failed NOT IN ('large')", "json_each(COLUMN)"},
	{`card IN ('["a", "b"]')`, `json_each('["a", "b"]')`},
	{"amount % 100 = 0", "mod(amount, 100)"},
	{"-sum(amount * 100) % 1", "mod("},
	{"(cents / 100.0) % 10 = 0", "mod("},
	{"cents % 2.5", "mod(cents, 2.5)"},
	{"coalesce(round(amount, 2), 0) % 5", "mod("},
	{"percentile(amount, 0.95)", "percentile_cont(amount, 0.95)"},
	{"date(at, -7)", "'-7 days'"},
	{"date(at, 'start of week')", "date_trunc('week', at)"},
	{"strftime('%H', at, 'America/Sao_Paulo')", "timezone('America/Sao_Paulo', at)"},
	{"date(at, 'localtime')", "node's time zone"},
	{"date(at, 'unixepoch')", "already a time"},
	{"datetime(unixepoch(at) / 300 * 300)", "'unixepoch'"},
	{"date(2024-03-01)", "quote a date"},
	{"strftime(at, '%Y-%m')", "strftime('%Y-%m', at)"},
	{"strftime('YYYY-MM', at)", "%Y, %m"},
	{"strftime('%w', at) IN (0, 6)", "date_part"},
	{"CASE strftime('%w', at) WHEN 0 THEN 1 END", "date_part"},
	{"strftime('%s', at) > strftime('%s', 'now') - 60", "unixepoch"},
	{"strftime('%m', at) = '3'", "two digits"},
	{"at > unixepoch() - 86400", "with a number"},
	{"date(at) BETWEEN 20240301 AND 20240331", "quote a date"},
	{"date(at) = 'yesterday'", "'-1 day'"},
	{"at = '2024-03'", "not one"},
	{"at LIKE '2024-03-01T09%'", "a space"},
	{"date(date_trunc('day', at, 'Europe/London'))", "the day before"},
	{"strftime('%Y-%m', date_trunc('month', at, 'Asia/Tokyo'))", "the day before"},
	{"date_trunc('day', at, 'America/Lima') = '2024-03-01'", "timezone(ZONE"},
	{"date_trunc('day', at, 'Europe/Berlin') = card", "stored without that zone"},
	{"SELECT 1 FROM (SELECT date_trunc('day', at, 'Europe/Berlin') AS at FROM pay) JOIN pay USING (at)", "timezone(ZONE"},
	{"SELECT 1 FROM (SELECT date(at) AS d FROM pay) NATURAL JOIN (SELECT 20240301 AS d)", "with a number"},
	{"count(*) OVER (ORDER BY at RANGE 86400 PRECEDING)", "unixepoch"},
	{"sum(fraud)/count(*)", "1.0 * sum(fraud)/count(*)"},
	{"100 * sum(CASE WHEN fraud THEN 1 ELSE 0 END) / nullif(count(*), 0)", "fraction"},
	{"CAST(sum(fraud) AS DECIMAL(9, 2)) / count(*)", "fraction"},
	{"sum(cents) / 100", "fraction"},
	{"round(cents / 100, 2)", "fraction"},
	{"count(*) FILTER (WHERE fraud = 'true')", "without quotes"},
	{"amount > '1,000'", "write a number"},
	{"cents = 'False'", "without quotes"},
	{"SELECT 1 FROM pay a JOIN pay b ON b.at - a.at < 600", "unixepoch(b.at) - unixepoch(a.at)"},
	{"SELECT sum(cents) OVER (w RANGE 7 PRECEDING) FROM pay WINDOW w AS (ORDER BY date(at))", "julianday"},
	{"SELECT strftime('%H', at) h FROM pay WHERE h > 22", "date_part"},
	{"SELECT 1 FROM pay WHERE at > (SELECT max(at) FROM pay) - 7", "'-7 days'"},
	{"SELECT 1 FROM pay p WHERE EXISTS (SELECT 1 FROM json_each(data) WHERE p.at - 1)", "'-1 days'"},
	{"WITH a(t) AS (SELECT at FROM pay) SELECT T - 1 FROM (SELECT * FROM a)", "'-1 days'"},
	{"WITH d(x) AS (SELECT date('now') UNION SELECT x + 1 FROM d) SELECT * FROM d", "date(x, '+1 days')"},
	{"SELECT * FROM generate_series('2024-03-01', '2024-04-01')", "86400"},
	{"EXPLAIN QUERY PLAN SELECT at - 1 FROM pay", "'-1 days'"},
}

func TestMistakesAreRefused(t *testing.T) {
	for _, test := range mistakes {
		got := Check(statementOf(test[0]), payments, nil).Mistake
		if !strings.Contains(got, test[1]) || strings.Contains(got, "%!") {
			t.Errorf("%s: got %q, want %q", test[0], got, test[1])
		}
	}
}

func TestCorrectStatementsAreAccepted(t *testing.T) {
	for _, correct := range []string{
		"at >= date('now', '-7 days'), at > '2024-03', at < '2024-03-01T09:30:00+0100', at > :first, at IS NULL, at > ''",
		"date(at, 'start of month', '+1 month'), date('now', '-1 month', 'floor'), date('2024-03-01', '+1 month')",
		"date(date_trunc('month', at), '+1 month')",
		"unixepoch(at) / 3600, cents / 1000, cents / (10 * 10), count(*) / 10 * 10, cents / :width, amount / cents",
		"1.0 * sum(fraud) / count(*), CAST(sum(fraud) AS REAL) / count(*), total(fraud) / count(*), sum(cents) / 100.0",
		"CAST(sum(cents) / count(*) AS INTEGER), floor((cents / cents)), sum(iif(fraud, 1.0, 0)) / count(*)",
		"julianday(at) - julianday('now'), date(julianday(at) - 7), date(CAST(julianday(at) AS INT)), date(2460000)",
		"datetime(cents, 'unixepoch'), datetime(cents, :scale), date(at, '-' || cents || ' days'), date(), date(card)",
		"strftime('%s', at) - strftime('%s', 'now') > 60, strftime('%H', at) + 0 > 22, strftime('%w', at) = '0'",
		"CAST(strftime('%Y%m%d', at) AS INTEGER) = 20240301, strftime('%H', at) = cents, strftime('%Y-%m', at) = '2024-03'",
		"card = 17, cents = '17', fraud = true, fraud = '1', fraud IS NOT false, data ->> 'ok' = 'true', card = '2024-03-01'",
		"CAST(at AS TEXT), CAST(amount AS NUMERIC), CAST(cents AS BOOLEAN), at || 'Z', left(at, 4) - 1, count(at) - 1",
		"count(*) OVER (ORDER BY at ROWS 5 PRECEDING), count(*) OVER (ORDER BY at RANGE UNBOUNDED PRECEDING)",
		"count(*) OVER (ORDER BY unixepoch(at) RANGE 60 PRECEDING), coalesce(cents, 'none') = 'none'",
		"at > date_trunc('day', now(), 'Asia/Tokyo'), date(timezone('Asia/Tokyo', date_trunc('day', at, 'Asia/Tokyo')))",
		"date_trunc('day', at, 'UTC') = '2024-03-01', date(date_trunc('day', at, 'America/Lima'))",
		"date('now', '-1 month', 'ceiling'), percentile_cont(amount, 0.5 / 100), CAST(cents AS TEXT) = 'a', data ->> '$' > 1",
		"datetime(date_trunc('day', at, 'Asia/Tokyo')) = at, datetime(timezone(card, at)) > at, CAST(at AS TEXT) < '~'",
		"sum(CAST(card AS REAL)), avg(card = 'a'), sum(length(card)), sum(data ->> 'n'), avg(strftime('%H', at))",
		"SELECT avg(_bad) FROM pay p GROUP BY p._bad_mature",
		"SELECT at - 1 FROM (SELECT unixepoch(at) AS at FROM pay)",
		"SELECT avg(_bad), 1.0 * sum(_bad) / count(*) FROM pay WHERE _BAD_MATURE",
		"sum(_bad), sum(_bad * cents) / 100.0, avg(cents) FILTER (WHERE _bad), avg(_failed), avg(cents)",
		"state = 'STATE_OPEN', timezone(card, at) >= '2024-03-01', timezone(card, at) < timezone(card, now())",
		"SELECT p.card, state s, cents, true, count(*) FROM pay p GROUP BY CARD COLLATE nocase, s, 3",
		"SELECT card, cents, max(at) FROM pay GROUP BY card",
		"SELECT card c, sum(cents) total FROM pay GROUP BY c HAVING total > 5 AND card > '' AND sum(cents) > 5",
		"SELECT cents / 10 FROM pay GROUP BY 1 HAVING cents / 10 > 5 AND 1 IN (SELECT cents FROM pay)",
		"SELECT card FROM pay GROUP BY card HAVING count(*) FILTER (WHERE fraud) > 1",
		"failed = '[]', failed IS NULL, failed LIKE '%a%', json_array_length(failed) > 0, failed || '', NOT _failed",
		"CASE WHEN fraud THEN cents / 100 END, sum(CASE WHEN cents / 100 > 1 THEN 1 END), round(amount, 2)",
		"SELECT date(at) AS cents FROM pay WHERE cents > 5",
		"SELECT (SELECT at - 1 FROM other) FROM pay",
		"WITH a AS (SELECT at - 1 FROM pay), pay(at) AS (VALUES (1)) SELECT at - 1 FROM pay",
		"WITH p AS (SELECT 100 AS width) SELECT cents / width FROM pay, p LIMIT 1 OFFSET (SELECT count(*) / 2 FROM pay)",
		"SELECT d = 'total' FROM (SELECT date(at) d FROM pay UNION ALL SELECT 'total')",
	} {
		// The outer query is checked last, and its mistake shows that the text was parsed.
		statement := "SELECT now() - 1 FROM (" + strings.TrimSuffix(statementOf(correct), "; -- end") + ")"
		got := Check(statement, payments, nil)
		if !strings.HasPrefix(got.Mistake, "now() - 1:") || got.Err != nil {
			t.Errorf("%s: got %q, %v", correct, got.Mistake, got.Err)
		}
	}
}

func TestWholeNumbersAndJSONTextsAreAccepted(t *testing.T) {
	got := Check(statementOf(`cents % 100, round(amount * 100) % 100, CAST(amount AS INT) % 2, date_part('hour', at) % 12,
		cents % 2.0, percentile(amount, 95), percentile(amount, 1), failed = '[]', failed IN ('["a"]')`), payments, nil)
	if got.Mistake != "" {
		t.Error(got.Mistake)
	}
}

func TestParameterMayBeASentinel(t *testing.T) {
	for text, refused := range map[string]bool{"all": false, "1,000": true} {
		parameters := []*sqlv1.Parameter{{Name: "n", Value: &sqlv1.Value{Kind: &sqlv1.Value_Text{Text: text}}}}
		got := Check("SELECT 1 FROM pay WHERE :n = 'all' OR cents = :n", payments, parameters).Mistake
		if (got != "") != refused {
			t.Errorf("%s: got %q", text, got)
		}
	}
}

func TestNestedStarsAreBounded(t *testing.T) {
	statement := "WITH t0 AS (SELECT * FROM pay)"
	for i := range 60 {
		statement += fmt.Sprintf(", t%d AS (SELECT *, *, now() - %[1]d FROM t%d)", i+1, i)
	}
	got := Check(statement+" SELECT 1", payments, nil).Mistake
	if !strings.HasPrefix(got, "now() - 1:") {
		t.Errorf("got %q", got)
	}
}

func FuzzCheck(f *testing.F) {
	for _, test := range mistakes {
		f.Add(statementOf(test[0]))
	}
	f.Fuzz(func(t *testing.T, statement string) {
		got := Check(statement, payments, nil).Mistake
		if !utf8.ValidString(got) || len(got) > 1024 {
			t.Errorf("got %q", got)
		}
	})
}
