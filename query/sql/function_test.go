package sql

import (
	"strings"
	"testing"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func TestAddedFunctions(t *testing.T) {
	const sunday = "'2023-01-01T00:30:15.5+00:00'"
	for _, test := range [][2]string{
		{"date_trunc('WEEK', #), date_trunc('day', NULL)", "'2022-12-26 00:00:00' NULL"},
		{"date_trunc('month', #, 'America/Sao_Paulo')", "'2022-12-01 03:00:00'"},
		{"date_trunc('day', #) = '2023-01-01', date_trunc('day', '2023-01-02T01:00+02:00') = date(#)", "1 1"},
		{"timezone('America/New_York', #), time(timezone('+05:30', #))", "'2022-12-31 19:30:15.5' '06:00:15'"},
		{"date_part('dow', #), date_part('isodow', #), date_part('week', #), date_part('isoyear', #)", "0 7 52 2022"},
		{"date_part('quarter', #), date_part('second', #), date_part('epoch', #) - unixepoch(#)", "1 15.5r 0.5r"},
		{"date_diff('day', '2022-12-31 23:59', #), date_diff('quarter', #, '2022-09-30')", "1 -2"},
		{"date_diff('week', #, '2023-01-02'), date_diff('day', '1600-01-01', '2000-01-01')", "1 146097"},
		{"greatest(1, NULL, 2.5), least(NULL), least('a', 3), greatest('', NULL)", "2.5r NULL 3 ''"},
		{"greatest(9007199254740992.0, 9007199254740993)", "9007199254740993"},
		{"greatest(#, '2023-01-01 09:00')", "'2023-01-01 09:00'"},
		{"left('héllo', 2), left('héllo', -1), left('a', 9), left('a', -9), left(411111, 4)", "'hé' 'héll' 'a' '' '4111'"},
		{"right('héllo', 4), right('héllo', -2), right('a', 9), right('a', 0), right('a', -1e30)", "'éllo' 'llo' 'a' '' ''"},
		{"split_part('a@b', '@', 2), split_part('a@b', '@', -2), split_part('a@b', '@', 3)", "'b' 'a' ''"},
		{"split_part('ab', '', 1), split_part('ab', '', 2), split_part('a', '@', -2)", "'ab' '' ''"},
		{"count_if(value > 1), count_if(NULL), stddev(2 * value), variance(2 * value) FROM generate_series(1, 3)",
			"2 0 2r 4r"},
		{"count_if(1), stddev(1) WHERE 0", "0 NULL"},
		{`max(abs(a - b)) < 1e-6, min(c = d) FROM (SELECT stddev(x) OVER w a, stddev_samp(x) OVER w b,
			count_if(x % 2) OVER w c, sum(x % 2) OVER w d FROM (SELECT 1000000000 + value * value % 17 x
			FROM generate_series(1, 99)) WINDOW w AS (ROWS 3 PRECEDING))`, "1 1"},
		{"count(DISTINCT now()), now() = now(), date_diff('hour', now(), datetime()) < 2 FROM generate_series(1, 99)",
			"1 1 1"},
	} {
		expect(t, &Catalog{}, Input{}, "SELECT "+strings.ReplaceAll(test[0], "#", sunday), test[1])
	}
}

func TestComputedTimesAreTimestamps(t *testing.T) {
	s, err := Prepare(t.Context(), builtin, `SELECT * FROM (SELECT date_trunc('day', time), now(),
		datetime(time), max(time), timezone('Asia/Tokyo', time), coalesce(now(), 1) FROM account_charged)`, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for i, c := range s.Columns {
		if (c.Type == sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP) != (i < 2) {
			t.Errorf("got %v", c)
		}
	}
}

func TestErrorsNameTheEquivalent(t *testing.T) {
	for _, test := range [][2]string{
		{"time::date #", "date(X)"},
		{"extract(hour FROM time) #", "date_part("},
		{"hour(time) #", "date_part("},
		{"1 # WHERE time > now() - interval '7 days'", "datetime(TIME"},
		{"now() - interval '7 days'", "datetime(TIME"},
		{"date_sub(now(), INTERVAL 7 DAY)", "datetime(TIME"},
		{"count(*) OVER (ORDER BY time RANGE INTERVAL '1 day' PRECEDING) #", "RANGE in seconds"},
		{"1 # WHERE time > DATE '2019-11-25'", "without its type"},
		{"1 # WHERE time > CAST('2019-11-25' AS TIMESTAMP)", "without a CAST"},
		{"current_date()", "without parentheses"},
		{"percentile_cont(0.95) WITHIN GROUP (ORDER BY seq) #", "percentile_cont(X, 0.95)"},
		{"max(time AT TIME ZONE 'UTC') #", "timezone("},
		{"time AT TIME ZONE 'UTC' #", "timezone("},
		{"1 # WHERE key NOT ILIKE 'a%'", "write LIKE"},
		{"1 # WHERE key ~ 'a'", "REGEXP"},
		{"count(DISTINCT key) OVER () #", "GROUP BY"},
		{"1 # QUALIFY row_number() OVER () = 1", "filter a subquery"},
		{"DISTINCT ON (key) seq #", "filter a subquery"},
		{"1 # GROUP BY ROLLUP(key)", "UNION ALL"},
		{"1 # GROUP BY ALL", "GROUP BY 1"},
		{"TOP 5 key #", "LIMIT"},
		{`"merchnt" #`, "did you mean merchant?"},
		{"a.sender # a", "did you mean _sender?"},
		{"date_trunc(time, WEEK) #", "date_trunc('week', event_time)"},
		{"date_trunc('wek', time) #", "'week'"},
		{"date_part('weekday', time) #", "'dow'"},
		{"date_trunc('day', time, 'Berlin') #", "'Europe/Berlin'"},
		{"timezone('Local' || '', now())", "depends on the host"},
		{"date_trunc('day', 1709251200)", "'unixepoch'"},
		{"split_part('a', 'b', 0)", "the first part is 1"},
	} {
		statement := "SELECT " + strings.ReplaceAll(test[0], "#", "FROM account_charged")
		_, err := try(t.Context(), builtin, statement, Options{}, Input{Scanner: &memory{}})
		if err == nil || !strings.Contains(err.Error(), test[1]) {
			t.Errorf("%s: got %v, want %q", statement, err, test[1])
		}
	}
}

func TestDateChecksAgreeWithSQLite(t *testing.T) {
	var formats []string
	for letter := 'A'; letter <= 'z'; letter++ {
		formats = append(formats, "%"+string(letter))
	}
	for statement, arguments := range map[string][]string{
		"SELECT strftime(?, 'now')": append(formats, "%%", "%Y%", "%-d"),
		"SELECT date('now', ?)": strings.Split("-7 days|7 DAY|+1.5 hours|1e2  seconds|-7days|- 7 days| 1 day|1 day |"+
			"1 week|1 quarter|7 days ago|1 day 2 hours|-7d|-7|+02:00|-03:30:10|02:00|+2:00|+0001-02-03|-0000-00-01 12:00|"+
			"end of day|end of year|end of week|start of week|start of quarter|weekday -1|weekday -0|weekday -7|"+
			"start of month|start of hour|end of month|weekday 0|weekday 7|floor|ceiling|subsec|auto|CET|5 minute|5 min", "|"),
		"SELECT date(?)": strings.Split("now|NOW|today|2024-03-01|2024-3-1|2024-03|2024-13-01|03/01/2024|20240301|2460000.5|"+
			"2024-03-01T09:30Z|2024-03-01 09:30:00.5 +01:00|2024-03-01 09:30:00+01|2024-03-01 09:30 UTC|2024-03-01 09|"+
			"09:30|9:30|20240301T0930", "|"),
	} {
		s, err := Prepare(t.Context(), &Catalog{}, statement, Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		for _, argument := range arguments {
			in := Input{Parameters: []*sqlv1.Parameter{parameter("", argument)}}
			rows, err := collect(t.Context(), s, in)
			refusal := s.Check(in.Parameters)
			if err != nil || (rows[0] == "NULL") != (refusal != nil) {
				t.Errorf("%s with %q: got %v, %v and %v", statement, argument, rows, err, refusal)
			}
		}
	}
}
