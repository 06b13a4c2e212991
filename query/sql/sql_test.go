package sql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func accounts(cents ...int64) *memory {
	m := &memory{}
	for i, c := range cents {
		m.add(scan.States, scan.Row{Key: fmt.Append(nil, i)}, &accountv1.Account{Cents: c})
	}
	return m
}

func TestStatementRunsAgainWithOtherInput(t *testing.T) {
	s, err := Prepare(t.Context(), builtin, `SELECT key, count, _time, cents + 1 AS next FROM account
		WHERE cents > :least AND key NOT IN (SELECT key FROM "fraud.alerts"); -- done`, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var described []string
	for _, c := range s.Columns {
		described = append(described, c.Name, strings.TrimPrefix(c.Type.String(), "COLUMN_TYPE_"))
	}
	for _, table := range s.Tables {
		described = append(described, table.Name)
	}
	want := "key TEXT count UNSIGNED _time TIMESTAMP next UNSPECIFIED account fraud_alerts least"
	if got := strings.Join(append(described, s.Parameters()...), " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for least, want := range []int{3, 2, 1, 0} {
		in := Input{Scanner: accounts(1, 2, 3), Parameters: []*sqlv1.Parameter{parameter("least", least)}}
		if rows, err := collect(t.Context(), s, in); err != nil || len(rows) != want {
			t.Errorf("least %d: got %q, %v", least, rows, err)
		}
	}
}

func TestParameters(t *testing.T) {
	in := Input{Parameters: []*sqlv1.Parameter{parameter("", "007"), parameter("", 1.5),
		parameter("n", 7), parameter("b", []byte{}), parameter("null", nil), parameter("s", "")}}
	expect(t, builtin, in, "SELECT :n, ?, @b, ?, $null, :s", "7 '007' x'' 1.5r NULL ''")
	expect(t, builtin, in, "SELECT $2, $1", "1.5r '007'")
	expect(t, builtin, in, "SELECT ?2", "1.5r")
	for text, want := range map[string]string{
		"SELECT :other": ":other has no value", "SELECT ?, ?, ?": "parameter 3 has no value", "SELECT ?": "takes 1",
	} {
		if _, err := try(t.Context(), builtin, text, Options{}, in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestRefusedStatements(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "out.db")
	for want, texts := range map[string][]string{
		"only SELECT": {"DELETE FROM account", "INSERT INTO account(key) VALUES (1)", "UPDATE account SET cents = 1",
			"CREATE TABLE t(a)", "CREATE TEMP VIEW v AS SELECT 1", "CREATE VIRTUAL TABLE v USING account", "BEGIN",
			"ATTACH '" + file + "' AS x", "VACUUM INTO '" + file + "'", "VACUUM", "PRAGMA temp_store_directory",
			"PRAGMA hard_heap_limit = 1", "SELECT * FROM pragma_table_info('account')", "ANALYZE", "REINDEX",
			"SELECT count(*) FROM PRAGMA_module_list"},
		"one statement":    {"SELECT 1; SELECT 2", "SELECT 1; PRAGMA cache_size = 1", "SELECT 1; x"},
		"empty":            {"", " -- nothing", ";"},
		"NUL":              {"SELECT 1\x00 WHERE 0"},
		"longer":           {"SELECT 1" + strings.Repeat(" ", maxStatementBytes)},
		"name is too long": {"SELECT length('" + strings.Repeat("x", 1e6) + "')"},
		"no such function": {"SELECT load_extension('x')", "SELECT readfile('x')", "SELECT writefile('x', 'y')"},
		"no such table":    {"SELECT * FROM acount", "SELECT * FROM fsdir('.')"},
		"no such column":   {`SELECT "cent" FROM account`},
		"syntax error":     {"SELEC 1"},
		"not available":    {"SELECT MODE(1)"},
		"takes numbers":    {"SELECT median('x')"},
		"from 0 to 1":      {"SELECT percentile_cont(1, 95)", "SELECT percentile(1, -1)", "SELECT percentile(1, NULL)"},
	} {
		for _, text := range texts {
			_, err := try(t.Context(), builtin, text, Options{}, Input{})
			if err == nil || answer.Of(err).Reason != InvalidSQL || !strings.Contains(err.Error(), want) {
				t.Errorf("%.60q: got %v, want %q", text, err, want)
			}
		}
	}
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("a statement created %v", files)
	}
}

func TestAllowSeesEveryTable(t *testing.T) {
	denied := errors.New("denied")
	opts := Options{Allow: func(t *Table) error {
		if t.Scan.Name == "account" {
			return denied
		}
		return nil
	}}
	for _, text := range []string{
		"SELECT count(*) FROM account", "SELECT 1 FROM main.ACCOUNT WHERE 0", `SELECT 1 FROM "state:account"`,
		"SELECT (SELECT 1 FROM account_charged) FROM merchant", "WITH a AS (SELECT 1 FROM account) SELECT * FROM a",
		"SELECT 1 FROM merchant LEFT JOIN account USING (key)", "EXPLAIN SELECT * FROM account_replies",
		"SELECT (1, 2) IN account_events",
	} {
		if _, err := try(t.Context(), builtin, text, opts, Input{}); !errors.Is(err, denied) {
			t.Errorf("%s: got %v", text, err)
		}
	}
	expect(t, builtin, Input{}, "SELECT count(*) FROM sqlite_schema", "0")
}

func TestFailedScanFailsTheQuery(t *testing.T) {
	m := accounts(1, 2, 3)
	m.err = errors.New("shard 3 is unreachable")
	for _, text := range []string{
		"SELECT count(*) FROM account",
		"SELECT (SELECT 1 FROM account WHERE cents = value) FROM generate_series(1, 3)", // only the copy reaches the end
	} {
		if _, err := try(t.Context(), builtin, text, Options{}, Input{Scanner: m}); !errors.Is(err, m.err) {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func TestPastedSpacesHideNoClause(t *testing.T) {
	in := Input{Scanner: accounts(10, 20)}
	expect(t, builtin, in, "SELECT cents, '\u00a0' /* ' */ FROM account LIMIT\u00a01", "10 '\u00a0'")
	expect(t, builtin, in, "SELECT cents, '--\r' FROM account -- ada's\rLIMIT\u202f1", "10 '--\r'")
}

func TestPercentiles(t *testing.T) {
	in := Input{Scanner: accounts(40, 10, 30, 20)}
	expect(t, builtin, in, `SELECT median(cents), percentile(cents, 25), percentile_cont(cents, 1),
		percentile_disc(cents, 0.5), median(nullif(cents, 40)), median(NULL) FROM account`, "25r 17.5r 40r 20r 20r NULL")
	expect(t, builtin, in, "SELECT median(nullif(cents, 10)) OVER (ORDER BY key ROWS 1 PRECEDING) FROM account",
		"40r", "40r", "30r", "25r")
	expect(t, builtin, in, "SELECT median(cents) FROM account GROUP BY cents > 20", "15r", "35r")
}

const bigSort = `SELECT count(*), sum(n) FROM (
	SELECT row_number() OVER (ORDER BY printf('%0400d', value * 7919 % 60000)) AS n FROM generate_series(1, 60000))`

func TestLimits(t *testing.T) {
	for _, c := range []struct {
		limit, text string
		limits      Limits
	}{
		{"sql-timeout", "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n FROM r WHERE :big) SELECT count(*) FROM r",
			Limits{Timeout: time.Second}},
		{"sql-memory", "SELECT " + strings.Repeat("randomblob(1 + :big * 3000000), ", 8) + "1", Limits{Memory: MinMemory}},
		{"sql-temp-space", bigSort + " WHERE :big", Limits{Memory: MinMemory, TempBytes: 1 << 20}},
		{"sql-memory", "SELECT median(value) FROM generate_series(1, 1 + :big * 600000)", Limits{Memory: MinMemory}},
		{"value", "SELECT randomblob(:big * 5000000)", Limits{}},
	} {
		s, err := Prepare(t.Context(), builtin, c.text, Options{Limits: c.limits})
		if err != nil {
			t.Fatal(err)
		}
		_, err = collect(t.Context(), s, Input{Parameters: []*sqlv1.Parameter{parameter("big", 1)}})
		if err == nil || !slices.Equal(answer.Of(err).Metadata, []string{"limit", c.limit}) {
			t.Errorf("%s: got %v", c.limit, err)
		}
		if _, err = collect(t.Context(), s, Input{Parameters: []*sqlv1.Parameter{parameter("big", 0)}}); err != nil {
			t.Errorf("%s: the next run failed: %v", c.limit, err)
		}
		if s.Close(); s.files.size != 0 {
			t.Errorf("%s: %d bytes of temporary files remain", c.limit, s.files.size)
		}
	}
}

func TestSortLargerThanMemory(t *testing.T) {
	dir, opts := t.TempDir(), Options{Limits: Limits{Memory: MinMemory}}
	t.Setenv("TMPDIR", dir)
	rows, err := try(t.Context(), builtin, bigSort, opts, Input{})
	if files, _ := os.ReadDir(dir); err != nil || rows[0] != "60000 1800030000" || len(files) > 0 {
		t.Errorf("got %q, %v, and the files %v", rows, err, files)
	}
	t.Setenv("TMPDIR", filepath.Join(dir, "missing"))
	if _, err = try(t.Context(), builtin, bigSort, opts, Input{}); err == nil || !strings.Contains(err.Error(), "TMPDIR") {
		t.Errorf("without a temporary directory: %v", err)
	}
}

func TestDeepNestingIsRefused(t *testing.T) {
	chain := "WITH t0 AS (SELECT 1 AS n)"
	for i := range 3000 {
		chain += fmt.Sprintf(", t%d AS (SELECT n FROM t%d LIMIT 1)", i+1, i)
	}
	for _, text := range []string{
		"SELECT " + strings.Repeat("(SELECT ", 5000) + "1" + strings.Repeat(")", 5000),
		"SELECT 1" + strings.Repeat(" + random()", 5000),
		chain + " SELECT * FROM t3000",
	} {
		_, err := try(t.Context(), builtin, text, Options{}, Input{})
		if err == nil || answer.Of(err).Reason == answer.InternalError {
			t.Errorf("%.40s: got %v", text, err)
		}
	}
}

func TestCancellationReturnsItsCause(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	s, err := Prepare(ctx, builtin, "SELECT value FROM generate_series(1, 1e18) WHERE value % 1e17 = 1", Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	cause := errors.New("stopping")
	err = s.Run(ctx, Input{}, func(*sqlv1.Row) error {
		time.AfterFunc(time.Millisecond, func() { cancel(cause) })
		return nil
	})
	if !errors.Is(err, cause) {
		t.Errorf("got %v", err)
	}
}
