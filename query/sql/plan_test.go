package sql

import (
	"context"
	"flag"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/cluster/history/scan"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

var (
	queries = flag.Int("queries", 500, "random queries in TestPushdownNeverChangesAnAnswer")

	noon = time.Date(2024, 3, 1, 12, 0, 0, 0, time.UTC)
	keys = []string{"7", "007", "7.0", "70", "-1", "a", "A", "ab", "aB", "a%", "b", "é", "a ",
		"2024-03-01T12:00:01Z"}
)

func charges(n int, key func(int) string) *memory {
	m := &memory{}
	for i := range n {
		at := noon.Add(time.Duration(i%5) * 500 * time.Millisecond)
		m.add(scan.Events, scan.Row{Key: []byte(key(i)), Time: at.UnixMicro(), EventTime: at.UnixNano() + int64(i%2)},
			&accountv1.Charged{Merchant: key(i * 3), AmountCents: int64(i * 7 % 77), TransactionId: fmt.Sprint(i)})
	}
	return m
}

// oracle copies the charges into an ordinary table.
func oracle(t *testing.T, m *memory) *sqlite3.Conn {
	conn, err := sqlite3.Open(":memory:")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeConn(conn) })
	if err := conn.CreateCollation(timeCollation, timeTexts{}.compare); err != nil {
		t.Fatal(err)
	}
	rows, err := try(t.Context(), builtin, `SELECT printf('(%Q, %d, %Q, %Q, %Q, %d)', key, seq, time, event_time,
		merchant, amount_cents) FROM account_charged`, Options{}, Input{Scanner: m})
	if err != nil {
		t.Fatal(err)
	}
	for i, row := range rows {
		rows[i] = row[1 : len(row)-1]
	}
	if err := conn.Exec(`PRAGMA automatic_index = off; CREATE TABLE account_charged(key TEXT, seq INTEGER,
		time TEXT COLLATE timestamp, event_time TEXT COLLATE timestamp, merchant TEXT, amount_cents INTEGER);
		INSERT INTO account_charged VALUES ` + strings.Join(rows, ",")); err != nil {
		t.Fatal(err)
	}
	return conn
}

// randomQuery mixes the types, affinities and collations that make pushdown hard.
func randomQuery(r *rand.Rand) string {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	column := func(table string) string {
		return table + "." + pick("key", "key", "key", "time", "event_time", "merchant", "amount_cents", "seq")
	}
	constant := func() string {
		return pick("'"+pick(keys...)+"'", "'"+pick(keys...)+"'", "7", "7.0", "NULL", "x'37'", "''", ":n", ":s", ":t",
			"CAST(7 AS INTEGER)", "CAST(:n AS TEXT)", "'2024-03-01 12:00:01'", "'2024-03-01 12:00:00.5'",
			"'2024-03-01 12:00:00.50'", "'2024-03-01 12:00:00.500000001'", "'2024-03-01T12:00:00Z'", "'2024'",
			"'2024-03-01T13:00:01.000+01:00'", "'1970-01-01 00:00:00'",
			"(SELECT amount_cents FROM account_charged WHERE seq = 2)")
	}
	compare := func(left, right string) string {
		collation := pick("", "", "", "", " COLLATE NOCASE", " COLLATE RTRIM", " COLLATE BINARY", " COLLATE timestamp")
		return left + " " + pick("=", "=", "=", "<", "<=", ">", ">=", "IS", "<>") + " " + right + collation
	}
	filter := func(table string) string {
		return pick(compare(column(table), constant()), compare(column(table), constant()), "1",
			column(table)+" IN ("+constant()+", "+constant()+")",
			table+".key IN (SELECT "+column("c")+" FROM account_charged c WHERE seq < 4)",
			table+".key "+pick("LIKE 'a%'", "LIKE 'A_'", "LIKE '7%'", "LIKE 7", "LIKE :s", "GLOB 'a*'", "GLOB '[a7]*'",
				"GLOB 'é*'", "LIKE 'a!%' ESCAPE '!'"))
	}
	on := compare(column("b"), column("a")) + pick(" AND ", " AND ", " OR ") +
		pick(filter("b"), compare(column("b"), column("a")))
	on = pick(on, on, on, column("b")+" IN ("+column("a")+", "+pick(column("a"), constant())+")")
	return pick(
		"SELECT seq FROM account_charged a WHERE "+filter("a")+pick(" AND ", " OR ")+filter("a"),
		"SELECT a.seq, b.seq FROM account_charged a "+pick("", "LEFT", "RIGHT", "FULL")+" JOIN account_charged b ON "+on+
			" WHERE "+filter("a"),
		"SELECT a.seq, b.seq FROM account_charged a, account_charged b WHERE a.amount_cents = :n AND "+
			compare("b.key", "a.amount_cents"),
		"SELECT seq, (SELECT sum(seq) FROM account_charged b WHERE "+on+") FROM account_charged a")
}

func TestPushdownNeverChangesAnAnswer(t *testing.T) {
	m := charges(2*len(keys), func(i int) string { return keys[i%len(keys)] })
	conn, r := oracle(t, m), rand.New(rand.NewPCG(1, 2))
	in := Input{Scanner: m, Parameters: []*sqlv1.Parameter{
		parameter("n", 7), parameter("s", "a"), parameter("t", "2024-03-01 12:00:01.5")}}
	for range *queries {
		text := randomQuery(r)
		stmt, _, err := conn.Prepare(text)
		if err != nil || bind(stmt, in.Parameters) != nil {
			t.Fatal(text, err)
		}
		var want []string
		for stmt.Step() {
			want = append(want, format(resultRow(stmt, stmt.ColumnCount())))
		}
		_ = stmt.Close()
		got, err := try(t.Context(), builtin, text, Options{}, in)
		if err != nil && strings.Contains(err.Error(), "want a time") {
			continue
		}
		slices.Sort(got)
		if slices.Sort(want); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s\n got %q, %v\nwant %q", text, got, err, want)
		}
	}
}

func TestConditionsReachTheScanner(t *testing.T) {
	micros, nanos := noon.UnixMicro(), noon.UnixNano()
	for where, want := range map[string][]scan.Request{
		"key = 'a'":                {{Keys: scan.Key("a")}},
		"key = :n":                 {{Keys: scan.Key("7")}},
		"key IN (1, 'a')":          {{Keys: scan.Key("1")}, {Keys: scan.Key("a")}},
		"key = NULL":               nil,
		"key > 'b' AND key < 'a'":  nil,
		"key GLOB 'a*'":            {{Keys: scan.Prefix("a")}},
		"key LIKE '4-%'":           {{Keys: scan.Prefix("4-")}},
		"key >= 'a' AND key < 'c'": {{Keys: scan.KeyRange{From: "a", To: "c"}}},
		"merchant IN ('a', 'b')":   {{Fields: []int32{2}}},
		"key IN (SELECT value || '' FROM generate_series(0, 1024))": {{}},
		"_id = 'x'": {{Details: true}},

		"merchant = 'a' OR amount_cents = 1":                    {{Fields: []int32{2, 3}}},
		"time >= '2024-03-01 12:00' AND time < '2024-03-01 13'": {{Time: scan.Interval{From: micros, To: micros + 3600e6}}},
		"event_time > '2024-03-01T13:00:00.000+01:00'":          {{EventTime: scan.Interval{From: nanos + 1}}},
		"event_time <= datetime('2024-03-01T13:00+01:00')":      {{EventTime: scan.Interval{To: nanos + 1}}},
	} {
		m := &memory{}
		in := Input{Scanner: m, At: 5, Parameters: []*sqlv1.Parameter{parameter("n", 7)}}
		expect(t, builtin, in, "SELECT count(*) FROM account_charged WHERE "+where, "0")
		for i := range want {
			w := &want[i]
			w.Source, w.Name, w.Types, w.At, w.Project = scan.Events, "account", []string{"granary.account.v1.Charged"}, 5, true
		}
		if got, want := fmt.Sprintf("%+v", m.requests), fmt.Sprintf("%+v", want); got != want {
			t.Errorf("%s\n got %q\nwant %q", where, got, want)
		}
	}
}

func TestTimesCompareAsInstants(t *testing.T) {
	m := charges(5, func(int) string { return "2024-03-01T12:00:01Z" }) // noon, then every half second
	count := func(where, want string, parameters ...*sqlv1.Parameter) {
		t.Helper()
		expect(t, builtin, Input{Scanner: m, Parameters: parameters}, "SELECT count(*) FROM account_charged a WHERE "+where,
			want)
	}
	for _, second := range []string{"2024-03-01 12:00:01", "2024-03-01T12:00:01Z", "2024-03-01t12:00:01z",
		"2024-03-01T12:00:01", "2024-03-01 12:00:01.000", "2024-03-01T12:00:01.000Z", "2024-03-02T01:00:01+13:00",
		"2024-03-01 07:00:01-05", "2024-03-01 13:00:01 +0100", "2024-03-01 12:00:01 UTC"} {
		for op, want := range map[string]string{"<": "2", "<=": "3", "=": "1", "<>": "4", ">=": "3", ">": "2"} {
			count("time "+op+" '"+second+"'", want)
		}
		count(":t <= event_time", "3", parameter("t", second))
	}
	count("time = '2024-03-01T12:00Z'", "1")
	count("time >= '2024-03' AND time < '2024-03-02'", "5")
	count("time BETWEEN '2024-03-01T12:00:00.50Z' AND '2024-03-01T12:00:01.50Z'", "3")
	count("time IN ('2024-03-01T12:00:01Z', '2024-03-01 12:00:01', '2024-03-01T12:00:02Z')", "2")
	count("time IN (SELECT merchant FROM account_charged)", "1")
	count("EXISTS (SELECT 1 FROM account_charged b WHERE b.time = a.merchant)", "5")
	count("coalesce(time, 0) >= '2024-03-01T12:00:01Z' COLLATE timestamp", "3")
	m.add(scan.States, scan.Row{Time: noon.UnixMicro()}, nil)
	expect(t, builtin, Input{Scanner: m}, `SELECT _time = '2024-03-01T12:00Z' FROM (SELECT _time FROM account
		WHERE _time >= '2024-03-01T12:00Z' LIMIT 1)`, "1")
	for _, where := range []string{"_time > 1709294400", "_time > '03/01/2024'", "_time < '2024-3-1'", "_time = :t"} {
		in := Input{Scanner: m, Parameters: []*sqlv1.Parameter{parameter("t", "yesterday")}}
		_, err := try(t.Context(), builtin, "SELECT 1 FROM account WHERE "+where, Options{}, in)
		if err == nil || !strings.Contains(err.Error(), "cannot compare _time") {
			t.Errorf("%s: got %v", where, err)
		}
	}
}

func FuzzStoredTime(f *testing.F) {
	for _, s := range []string{"2024-03-01 12:00:01.5", "2024-03-01T12:00:01.50+01:00", "2024-03-01 12:00+01", "x"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		stored := string(timeTexts{}.stored([]byte(s)))
		if again := string(timeTexts{}.stored([]byte(stored))); again != stored {
			t.Errorf("%q becomes %q, then %q", s, stored, again)
		}
		if want, ok := parseTime(s); ok && len(s) <= 64 && want.UTC().Year() > 0 && want.UTC().Year() < 10000 {
			if got, _ := parseTime(stored); !got.Equal(want) {
				t.Errorf("%q becomes %q", s, stored)
			}
		}
	})
}

// slow is a scanner that takes 10 ms for each batch.
type slow struct {
	generated
	lookups, open int
}

func (s *slow) Scan(ctx context.Context, r scan.Request) iter.Seq2[[]scan.Row, error] {
	return func(yield func([]scan.Row, error) bool) {
		if s.open++; r.Keys.To != "" {
			s.lookups++
		}
		defer func() { s.open-- }()
		for batch, err := range s.generated.Scan(ctx, r) {
			if time.Sleep(10 * time.Millisecond); !yield(batch, err) {
				return
			}
		}
	}
}

func TestJoinCostsLittleMoreThanTheBetterMethod(t *testing.T) {
	for _, c := range []struct {
		name       string
		keys, rows int
		// best is the number of batches that lookups alone, or a copy alone, would take.
		best time.Duration
	}{
		{"many keys, small table", 1000, 4 * generatedKeys, 20},
		{"few keys, huge table", 8, 1000 * generatedKeys, 8},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, start := &slow{generated: generated(c.rows)}, time.Now()
			expect(t, builtin, Input{Scanner: s}, fmt.Sprintf(`SELECT count(*) FROM generate_series(1, %d)
				CROSS JOIN account_charged ON key = value || ''`, c.keys), fmt.Sprint(c.keys*c.rows/generatedKeys))
			if took := time.Since(start); took > 4*c.best*10*time.Millisecond || s.open != 0 {
				t.Errorf("%s: %d lookups, %v of simulated time, %d scans left open", c.name, s.lookups, took, s.open)
			}
		})
	}
}

func TestJoinsReadATableAtMostTwice(t *testing.T) {
	const n = 3000
	m := charges(n, func(i int) string { return fmt.Sprint(i % n / 2) })
	for _, text := range []string{
		"SELECT count(*) FROM account_charged a JOIN account_charged b USING (transaction_id)",
		"SELECT count(*) FROM account_charged a LEFT JOIN account_charged b USING (key, seq)",
		"SELECT count(*) FROM account_charged a JOIN account_charged b ON b.transaction_id = a.seq - 1",
		"SELECT count(*) FROM account_charged a JOIN account_charged b ON b.seq IN (a.seq, -a.seq)",
		"SELECT sum((SELECT count(*) FROM account_charged WHERE seq > a.seq - 1 AND seq <= a.seq)) FROM account_charged a",
	} {
		s, err := Prepare(t.Context(), builtin, text, Options{})
		if err != nil {
			t.Fatal(err)
		}
		m.requests = nil
		var steps int
		err = s.Run(t.Context(), Input{Scanner: m}, func(row *sqlv1.Row) error {
			steps = s.stmt.Status(sqlite3.STMTSTATUS_VM_STEP, false)
			for stmt := range s.run.store.conn.Stmts() {
				steps += stmt.Status(sqlite3.STMTSTATUS_VM_STEP, false)
			}
			if got := format(row); got != fmt.Sprint(n) {
				return fmt.Errorf("got %s rows", got)
			}
			return nil
		})
		s.Close()
		scans := len(slices.DeleteFunc(m.requests, func(r scan.Request) bool { return r.Keys.To != "" }))
		if err != nil || scans > 3 || steps > 200*n {
			t.Errorf("%s: %d scans, %d steps, %v", text, scans, steps, err)
		}
	}
}

func TestSmallJoinLooksUpKeys(t *testing.T) {
	m := accounts(10, 20, 30)
	for _, key := range []string{"0", "2"} {
		m.add(scan.Messages, scan.Row{Key: []byte(key)}, nil)
	}
	expect(t, builtin, Input{Scanner: m}, "SELECT cents FROM account JOIN orders USING (key)", "10", "30")
	if len(m.requests) != 3 || m.requests[1].Keys != scan.Key("0") || m.requests[2].Keys != scan.Key("2") {
		t.Errorf("requests: %+v", m.requests)
	}
}
