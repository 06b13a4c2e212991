package sql

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/history/scan"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func TestFormsOfADayReachTheScanner(t *testing.T) {
	for _, where := range []string{
		"event_time LIKE '2024-03-01%'", "event_time GLOB '2024-03-01*'", "date(event_time) = :day",
		"seq > 0 AND DATE(a.event_time) = date('2024-03-02', '-1 day') GROUP BY key",
		"date(event_time) = date_trunc('week', now())",
		"event_time >= date_trunc('day', :day, 'Asia/Tokyo') AND event_time < '2024-03-01 15:00'",
		"datetime(event_time) BETWEEN :day AND '2024-03-02'",
		"unixepoch(event_time) > unixepoch(:day) - 86400 AND julianday(event_time) < julianday(:day)",
	} {
		m := &memory{}
		in := Input{Scanner: m, Parameters: []*sqlv1.Parameter{parameter("day", "2024-03-01")}}
		expect(t, builtin, in, "SELECT count(*) FROM (SELECT 1 FROM account_charged a WHERE "+where+")", "0")
		got := m.requests[0].EventTime
		if time.Duration(got.To-got.From).Round(time.Minute) != day {
			t.Errorf("%s reads %+v", where, got)
		}
	}
}

func TestImpliedBoundsChangeNoAnswer(t *testing.T) {
	m, r := &memory{}, rand.New(rand.NewPCG(3, 4))
	for hours := -36; hours <= 36; hours += 12 {
		for _, offset := range []time.Duration{-time.Second, -1, 0, time.Second - 1} {
			at := noon.Add(time.Duration(hours)*time.Hour + offset)
			m.add(scan.Events, scan.Row{Key: []byte("a"), Time: at.UnixMicro(), EventTime: at.UnixNano()}, &accountv1.Charged{})
		}
	}
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	condition := func() string {
		function, column := pick(timeFunctions...), pick("time", "a.event_time")
		constant := func() string {
			at := pick("'2024-03-01'", "'2024-03-01T23:00:00-13:00'", "'2024-03-01 12:00'", "'2024-03-02'")
			return pick(at, function+"("+at+")", function+"("+at+")", pick("'2024-03'", "NULL", "5", "1e99", "'x'", "seq"))
		}
		call := function + "(#" + column + ") "
		return pick("", "", "", "NOT ") + pick(call+pick("=", "<", "<=", ">", ">=", "<>")+" "+constant(),
			call+pick("", "", "NOT")+" BETWEEN "+constant()+" AND "+constant(),
			"#"+column+pick(" LIKE '2024-03-01%'", " LIKE '%:59'", " GLOB '2024-03-0[12]*'", " LIKE '2024-03-01'"))
	}
	for range 150 {
		with := pick("", "", "", "WITH account_charged AS (SELECT 1 seq, 2460371 time, 2460371 event_time) ")
		text := with + "SELECT seq FROM account_charged a WHERE " + condition() +
			pick("", " AND "+condition(), " OR "+condition()) + " ORDER BY 1"
		var answers [2][]string
		for i, prefix := range []string{"", "+"} { // a unary plus hides the column
			var err error
			answers[i], err = try(t.Context(), builtin, strings.ReplaceAll(text, "#", prefix), Options{}, Input{Scanner: m})
			if err != nil {
				t.Fatal(text, err)
			}
		}
		if !slices.Equal(answers[0], answers[1]) {
			t.Fatalf("%s\n got %v\nwant %v", text, answers[0], answers[1])
		}
	}
}

func FuzzImpliedBounds(f *testing.F) {
	f.Add("WHERE date(time) = :p OR unixepoch(event_time) BETWEEN 1 AND (2 + 3) -- end")
	f.Add("AS a WHERE (SELECT 1 FROM account_charged WHERE date(a.time) > date('now', '-1 day'))")
	f.Fuzz(func(t *testing.T, rest string) {
		if !strings.ContainsRune(rest, 0) {
			checkCompiles(t, "SELECT 1 FROM account_charged "+plainSpaces(rest))
		}
	})
}
