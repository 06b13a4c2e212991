//go:build sql && unix

package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// duckTables derives Granary's tables from the source file alone.
const duckTables = `
CREATE TABLE tx AS SELECT row_number() OVER () AS line, TRANSACTION_ID::VARCHAR AS transaction_id,
  TX_DATETIME::TIMESTAMP AS event_time, CUSTOMER_ID::VARCHAR AS key, TERMINAL_ID::VARCHAR AS merchant,
  round(TX_AMOUNT * 100)::BIGINT AS amount_cents, TX_FRAUD::INT AS fraud FROM read_csv('tx.csv');
CREATE VIEW account_charged AS SELECT * EXCLUDE (line, fraud) FROM tx;
CREATE VIEW account_labelled AS SELECT key, transaction_id, fraud FROM tx;
CREATE VIEW account AS SELECT key, count(*) AS count, sum(amount_cents) AS cents, min(amount_cents) AS min_cents,
  max(amount_cents) AS max_cents, sum(fraud) AS fraud_count FROM tx GROUP BY key;
CREATE VIEW merchant AS SELECT merchant AS key, count(*) AS count, sum(amount_cents) AS cents FROM tx GROUP BY 1;`

// comparison is a query for both engines, unless DuckDB needs its own.
type comparison struct {
	name, query, duck string
	flags             []string
}

var comparisons = []comparison{
	{name: "totals", query: `SELECT count(*), sum(amount_cents), min(event_time), max(event_time), avg(amount_cents),
		stddev_samp(amount_cents), count(DISTINCT key), count(DISTINCT merchant) FROM account_charged`},
	{name: "top states", query: "SELECT key, cents FROM account ORDER BY cents DESC, key LIMIT 10"},
	{name: "all states", query: "SELECT key, count, cents, min_cents, max_cents, fraud_count FROM account ORDER BY key"},
	{name: "states of another kind", query: "SELECT key, count, cents FROM merchant WHERE count > 2 ORDER BY key"},
	{name: "one key", flags: []string{"-p", "card=42"},
		query: "SELECT transaction_id, event_time, amount_cents FROM account_charged WHERE key = :card ORDER BY 1",
		duck:  "SELECT transaction_id, event_time, amount_cents FROM account_charged WHERE key = '42' ORDER BY 1"},
	{name: "key list and prefix", query: `SELECT key, cents FROM account WHERE key IN ('1', '17', '596', 'none')
		UNION ALL SELECT key, -cents FROM account WHERE key LIKE '33%' ORDER BY 1, 2`},
	{name: "key and time ranges", query: `SELECT key, count(*) FROM account_charged WHERE key >= '2' AND key < '3'
		AND event_time >= '2018-04-01 12:00:00' AND event_time < '2018-04-02 09:30:00' GROUP BY key ORDER BY key`},
	{name: "histogram", query: `SELECT substr(CAST(event_time AS TEXT), 1, 13) AS hour, count(*),
		sum(CASE WHEN amount_cents > 10000 THEN 1 ELSE 0 END), max(amount_cents) FILTER (WHERE amount_cents < 5000)
		FROM account_charged GROUP BY hour HAVING count(*) > 5 ORDER BY hour`},
	{name: "join of events", query: `SELECT merchant, count(*), sum(amount_cents) FROM (
		SELECT c.merchant, c.amount_cents FROM account_charged c JOIN account_labelled l USING (key, transaction_id)
		WHERE l.fraud = 1) GROUP BY merchant ORDER BY merchant`},
	{name: "join with states", query: `SELECT c.transaction_id, a.count, m.count FROM account_charged c
		JOIN account a ON a.key = c.key JOIN merchant m ON m.key = c.merchant
		WHERE c.amount_cents * a.count > 2 * a.cents ORDER BY 1`},
	{name: "full join", query: `SELECT count(*), count(a.key), count(m.key), sum(a.cents - m.cents)
		FROM account a FULL JOIN merchant m ON m.key = a.key`},
	{name: "anti join", query: `SELECT count(*), sum(cents) FROM account a
		WHERE NOT EXISTS (SELECT 1 FROM account_labelled l WHERE l.key = a.key AND l.fraud = 1)`},
	{name: "correlated range", query: `SELECT n, count(*) FROM (SELECT (SELECT count(*) FROM account_charged e
		WHERE e.merchant = c.merchant AND e.event_time < c.event_time) AS n FROM account_charged c
		WHERE c.key LIKE '1%') GROUP BY n ORDER BY n`},
	{name: "window", query: `SELECT transaction_id, sum(amount_cents) OVER w, lag(merchant) OVER w FROM account_charged
		WINDOW w AS (PARTITION BY key ORDER BY event_time, transaction_id ROWS 3 PRECEDING) ORDER BY 1`},
	{name: "ranks", query: `WITH r AS (SELECT cents, ntile(10) OVER (ORDER BY cents, key) AS decile,
		dense_rank() OVER (ORDER BY count) AS activity FROM account)
		SELECT decile, min(cents), max(cents), max(activity) FROM r GROUP BY decile ORDER BY decile`},
	{name: "set operations", query: `SELECT merchant FROM account_charged WHERE amount_cents > 15000
		INTERSECT SELECT key FROM account EXCEPT SELECT merchant FROM account_charged WHERE amount_cents < 500 ORDER BY 1`},
	{name: "recursion", query: `WITH RECURSIVE bound(cents) AS (SELECT 1 UNION ALL SELECT cents * 4 FROM bound
		WHERE cents < 10000) SELECT cents, count(amount_cents) FROM bound
		LEFT JOIN account_charged ON amount_cents >= cents AND amount_cents < cents * 4 GROUP BY cents ORDER BY cents`},
	{name: "JSON", query: `SELECT data ->> 'merchant', sum(data ->> 'amount_cents') FROM account_events
		WHERE type LIKE '%.Charged' AND data ->> 'amount_cents' > 12000 GROUP BY 1 ORDER BY 1`,
		duck: "SELECT merchant, sum(amount_cents) FROM tx WHERE amount_cents > 12000 GROUP BY 1 ORDER BY 1"},
}

func (c *sqlCluster) duck(t *testing.T, query string) [][]string {
	cmd := exec.Command("duckdb", "-init", os.DevNull, "-bail", "-csv", "-nullvalue", "", "oracle.db", query)
	cmd.Dir = c.dir
	out, err := outputOf(cmd)
	if err != nil {
		t.Fatalf("%v; scripts/sql-tools.sh installs DuckDB", err)
	}
	return parseCSV(t, out)
}

// sameCell allows only for how times are written and for the rounding of real numbers.
func sameCell(got, want string) bool {
	if at, err := time.Parse(time.RFC3339, got); err == nil {
		got = at.Format(time.DateTime)
	}
	a, errA := strconv.ParseFloat(got, 64)
	b, errB := strconv.ParseFloat(want, 64)
	return got == want || strings.Contains(want, ".") && cmp.Or(errA, errB) == nil && math.Abs(a-b) <= 1e-9*math.Abs(b)
}

func expectRows(t *testing.T, got, want [][]string) {
	t.Helper()
	if len(got) != len(want) || len(want) == 0 {
		t.Fatalf("got %d rows; DuckDB has %d", len(got), len(want))
	}
	for i := range want {
		if !slices.EqualFunc(got[i], want[i], sameCell) {
			t.Fatalf("row %d is %q; DuckDB has %q", i, got[i], want[i])
		}
	}
	t.Logf("%d equal rows", len(want))
}

func TestSQLEqualsDuckDB(t *testing.T) {
	lines, c := handbookLines(t), startSQLCluster(t, "--shards", "2")
	half := len(lines) / 2
	c.load(lines[:1+half])
	past := time.Now().UTC().Format(time.RFC3339Nano)
	c.load(lines)
	c.duck(t, duckTables)

	t.Run("during a split", func(t *testing.T) {
		want := c.duck(t, "SELECT key || ' ' || transaction_id FROM tx, range(2) ORDER BY 1") // a charge and its label
		expectRows(t, c.scanDuringSplit(t, len(want)), want)
	})
	for _, q := range append(comparisons, comparison{name: "past", flags: []string{"--at", past},
		query: `SELECT key, cents, n FROM account JOIN (SELECT key, count(*) AS n FROM account_charged GROUP BY key)
			USING (key) ORDER BY key`,
		duck: fmt.Sprint("SELECT key, sum(amount_cents), count(*) FROM tx WHERE line <= ", half, " GROUP BY 1 ORDER BY 1"),
	}) {
		t.Run(q.name, func(t *testing.T) {
			out, err := c.try(append([]string{"sql", "-o", "csv", "--raw", q.query}, q.flags...)...)
			must(t, err)
			expectRows(t, parseCSV(t, out), c.duck(t, cmp.Or(q.duck, q.query)))
		})
	}
	t.Run("export", func(t *testing.T) {
		c.run("export", "account_charged", "--to", "charges.parquet")
		const columns = "SELECT transaction_id, key, merchant, amount_cents + 1, epoch(event_time) FROM "
		expectRows(t, c.duck(t, columns+"'charges.parquet' ORDER BY 1"), c.duck(t, columns+"tx ORDER BY 1"))
		c.run("export", "account", "--to", "accounts.parquet")
		expectRows(t, c.duck(t, `SELECT key, count, currencies ->> '$[0].cents' FROM 'accounts.parquet' ORDER BY 1`),
			c.duck(t, "SELECT key, count, cents FROM account ORDER BY 1"))
	})
	t.Run("training set", func(t *testing.T) {
		must(t, os.WriteFile(filepath.Join(c.dir, "training.sql"), []byte(trainingQuery(t)), 0o600))
		c.run("export", "-f", "training.sql", "-p", "until:timestamp=2100-01-01", "--to", "training.parquet")
		const columns = "SELECT transaction_id, epoch(event_time), amount_cents::BIGINT, fraud::INT FROM "
		expectRows(t, c.duck(t, columns+"'training.parquet' ORDER BY 1"), c.duck(t, columns+"tx ORDER BY 1"))
	})
	t.Run("unreachable shards", func(t *testing.T) {
		for _, node := range c.nodes[1:] {
			must(t, node.Process.Kill())
		}
		out, err := outputOf(c.command("sql", "-o", "csv", "SELECT count(*) FROM account", "--target", c.address(0, 0)))
		if err == nil || !strings.Contains(err.Error(), "shard") || len(parseCSV(t, out)) > 0 {
			t.Errorf("got %q, %v", out, err)
		}
	})
}

// scanDuringSplit stalls a query by not reading its padded first rows, splits the first two shards, and reads on.
func (c *sqlCluster) scanDuringSplit(t *testing.T, total int) (rows [][]string) {
	// A stalled scan holds at most one page of each shard.
	const window, padded, pageRows = 64 << 10, 64, 8192
	shards := len(parseCSV(t, c.run("sql", "-o", "csv", "SELECT id FROM system_shards")))
	conn, err := grpc.NewClient(c.address(0, 0), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window))
	must(t, err)
	defer conn.Close()
	stream, err := sqlv1.NewSQLServiceClient(conn).StreamQuery(t.Context(), &sqlv1.StreamQueryRequest{Sql: fmt.Sprintf(
		`SELECT key || ' ' || (data ->> 'transaction_id'), zeroblob((row_number() OVER () <= %d) * %d)
		FROM account_events WHERE type NOT LIKE '%%.Suspected'`, padded, window)})
	must(t, err)
	for {
		res, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			slices.SortFunc(rows, slices.Compare)
			return rows
		}
		must(t, err)
		for _, row := range res.Rows {
			switch rows = append(rows, []string{row.Values[0].GetText()}); len(rows) {
			case 1:
				c.run("shard", "split", "1")
				c.run("shard", "split", "2")
			case padded / 2: // too far ahead for the buffers, so it was produced after the splits
				unread := total - int(res.Stats.RowsScanned) - shards*pageRows
				if t.Logf("at least %d of %d rows were read after the splits", unread, total); unread <= 0 {
					t.Error("the scan may have ended before the splits; use at least 20,000 transactions")
				}
			}
		}
	}
}
