package sql

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/internal/scan"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

var (
	queries = flag.Int("queries", 500, "random queries in TestPushdownNeverChangesAnAnswer")

	noon = time.Date(2024, 3, 1, 12, 0, 0, 0, time.UTC)
	keys = []string{"7", "007", "7.0", "70", "-1", "a", "A", "ab", "aB", "a%", "b", "é", "a "}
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
	rows, err := try(t.Context(), builtin, `SELECT printf('(%Q, %d, %Q, %Q, %Q, %d)', key, seq, time, event_time,
		merchant, amount_cents) FROM account_charged`, Options{}, Input{Scanner: m})
	if err != nil {
		t.Fatal(err)
	}
	for i, row := range rows {
		rows[i] = row[1 : len(row)-1]
	}
	if err := conn.Exec(`PRAGMA automatic_index = off; CREATE TABLE account_charged(key TEXT, seq INTEGER, time TEXT,
		event_time TEXT, merchant TEXT, amount_cents INTEGER); INSERT INTO account_charged VALUES ` +
		strings.Join(rows, ",")); err != nil {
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
			"'1970-01-01 00:00:00'", "(SELECT amount_cents FROM account_charged WHERE seq = 2)")
	}
	compare := func(left, right string) string {
		collation := pick("", "", "", "", " COLLATE NOCASE", " COLLATE RTRIM")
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
