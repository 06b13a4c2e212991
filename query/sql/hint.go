package sql

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ncruces/go-sqlite3"
	"github.com/sqlc-dev/meyer/lexer"

	"github.com/granary-dev/granary/internal/calendar"
	"github.com/granary-dev/granary/internal/spelling"
)

const (
	intervalHint = "move a time with datetime(TIME, '-7 days'), with seconds, minutes, hours, days, months or years"
	partHint     = "write date_part('hour', TIME), or another field such as 'dow', 'month' or 'epoch'"
	zoneHint     = "write timezone('Europe/Paris', TIME) for the local time, or date_trunc('day', TIME, 'Europe/Paris')"
	quantileHint = "write percentile_cont(X, 0.95) or percentile_disc(X, 0.95)"
	subtotalHint = "write a query for each level of totals, and join them with UNION ALL"
	castHint     = "write date(X) or datetime(X) for a time, and otherwise CAST(X AS INTEGER), REAL or TEXT"
	regexpHint   = "write X REGEXP 'PATTERN'"
)

// syntaxHints match the result of [tokensAround].
var syntaxHints = []struct {
	pattern *regexp.Regexp
	hint    string
}{
	{regexp.MustCompile(` ::| (try|safe)_cast \(`), castHint},
	{regexp.MustCompile(` extract \( \S+ from `), partHint},
	{regexp.MustCompile(` range (between )?interval `), "order the window by unixepoch(TIME), and give RANGE in seconds"},
	{regexp.MustCompile(` interval ['\d?:-]`), intervalHint},
	{regexp.MustCompile(` (date|datetime|timestamp|timestamptz) ' `), "write a time without its type, as in '2024-03-01'"},
	{regexp.MustCompile(` current_(date|time|timestamp) \( `), "write it without parentheses, as in current_date"},
	{regexp.MustCompile(` at time zone `), zoneHint},
	{regexp.MustCompile(` within group `), quantileHint + "; other aggregates take ORDER BY after their arguments"},
	{regexp.MustCompile(` ilike `), "write LIKE, which ignores the case of ASCII letters"},
	{regexp.MustCompile(` (~ (\* )?'|rlike|similar to) `), regexpHint},
	{regexp.MustCompile(` (qualify|distinct on) `),
		"filter a subquery: SELECT * FROM (SELECT *, row_number() OVER (...) AS n FROM ...) WHERE n = 1"},
	{regexp.MustCompile(` (grouping sets|with rollup) `), subtotalHint},
	{regexp.MustCompile(` by all `), "list the columns or their positions, as in GROUP BY 1, 2"},
	{regexp.MustCompile(` (select top \d|fetch (first|next) )`), "end the query with LIMIT N"},
	{regexp.MustCompile(` \* (except|exclude) `), "list the columns that you want"},
	{regexp.MustCompile(` substring \( \S+ from `), "write substr(X, START, LENGTH)"},
	{regexp.MustCompile(` = any \( `), "write X IN (...)"},
}

// functionHints has the equivalents of other databases' functions.
var functionHints = []struct{ names, hint string }{
	{"dateadd date_add date_sub timestamp_add timestamp_sub timestampadd add_months", intervalHint},
	{"datediff timestampdiff timestamp_diff datetime_diff age", "write date_diff('day', FIRST, LAST)"},
	{"extract datepart year quarter month week day hour minute second dayofweek dayofmonth dayofyear weekday", partHint},
	{"timestamp_trunc datetime_trunc datetrunc", "write date_trunc('day', TIME)"},
	{"date_bin time_bucket", "write datetime(unixepoch(TIME) / 300 * 300, 'unixepoch') for buckets of 300 seconds"},
	{"to_char date_format format_date format_timestamp", "write strftime('%Y-%m-%d', TIME)"},
	{"to_date timestamp parse_date str_to_date strptime", "write date(X) or datetime(X), which read ISO 8601"},
	{"to_timestamp from_unixtime timestamp_seconds", "write datetime(SECONDS, 'unixepoch')"},
	{"epoch unix_timestamp unix_seconds to_unixtime", "write unixepoch(TIME)"},
	{"convert_tz convert_timezone from_utc_timestamp", zoneHint},
	{"getdate sysdate today curdate", "write now() or current_date"},
	{"last_day", "write date(TIME, 'end of month')"},
	{"rollup cube grouping", subtotalHint},
	{"quantile quantile_cont quantile_disc approx_quantile approx_quantiles approx_percentile", quantileHint},
	{"approx_count_distinct approx_distinct", "write count(DISTINCT X)"},
	{"countif", "write count_if(CONDITION)"},
	{"bool_or bool_and logical_or logical_and", "write max(CONDITION) for any row, or min(CONDITION) for all"},
	{"array_agg list collect_list", "write json_group_array(X)"},
	{"any_value", "write min(X)"},
	{"nvl", "write coalesce(X, Y)"},
	{"safe_divide div0", "write 1.0 * X / Y, which is NULL if Y is 0"},
	{"strpos position charindex", "write instr(TEXT, PART)"},
	{"len char_length", "write length(X)"},
	{"regexp_like regexp_contains regexp_matches", regexpHint},
}

// hint returns the spelling that works for an error of SQLite with the given message, or "".
func (s *Statement) hint(err error, message string) string {
	if name, found := strings.CutPrefix(message, "no such function: "); found {
		for _, h := range functionHints {
			if slices.Contains(strings.Fields(h.names), strings.ToLower(name)) {
				return h.hint
			}
		}
	}
	if message == "DISTINCT is not supported for window functions" {
		return "compute count(DISTINCT X) in a subquery with GROUP BY, and join that"
	}
	if e, ok := errors.AsType[*sqlite3.Error](err); ok && e.SQL() != "" && strings.HasSuffix(s.text, e.SQL()) {
		around := tokensAround(s.text, len(s.text)-len(e.SQL()))
		for _, h := range syntaxHints {
			if h.pattern.MatchString(around) {
				return h.hint
			}
		}
	}
	if name, found := strings.CutPrefix(message, "no such column: "); found {
		name, _, _ = strings.Cut(name, " - ") // SQLite's advice on quotes
		return s.columnHint(strings.ToLower(strings.Trim(name[strings.LastIndex(name, ".")+1:], `"`)))
	}
	return ""
}

// tokensAround returns the tokens near an offset, in lower case and between spaces. Of a quoted token, it keeps only
// the opening quote.
func tokensAround(statement string, offset int) string {
	const reach = 3
	var before, after []string
	for _, t := range lexer.Lex(statement) {
		word := strings.ToLower(t.Text(statement))
		if word == "" || len(after) == reach {
			break
		}
		if strings.HasPrefix(statement[t.Pos:], "::") {
			word = "::"
		} else if strings.ContainsAny(word[:1], "'\"`[") {
			word = word[:1]
		}
		if t.Pos < offset {
			before = append(before[max(0, len(before)-reach+1):], word)
		} else {
			after = append(after, word)
		}
	}
	return " " + strings.Join(append(before, after...), " ") + " "
}

// columnHint looks for a missing column in the statement's tables, and in the other tables of the same event.
func (s *Statement) columnHint(name string) string {
	var known []string
	for _, t := range s.Tables {
		known = append(known, t.lowerCaseColumns()...)
	}
	switch unit, isUnit := calendar.ParseUnit(name); {
	case slices.Contains(known, name): // it is out of scope
		return ""
	case slices.Contains(known, "_"+name):
		return fmt.Sprintf("did you mean _%s?", name)
	case isUnit:
		return fmt.Sprintf("a unit comes first and in quotes, as in date_trunc('%s', event_time)", unit)
	}
	for _, other := range s.catalog.Tables() {
		if slices.ContainsFunc(s.Tables, other.sharesEventWith) && slices.Contains(other.lowerCaseColumns(), name) {
			return fmt.Sprintf("the table %s has it", other.Name)
		}
	}
	if closest := spelling.Closest(name, known); closest != "" {
		return fmt.Sprintf("did you mean %s?", closest)
	}
	return ""
}

func (t *Table) lowerCaseColumns() (names []string) {
	for _, c := range t.columns {
		names = append(names, strings.ToLower(c.name))
	}
	return names
}

// sharesEventWith reports whether two tables are about the same event of an app, and so need the same role.
func (t *Table) sharesEventWith(other *Table) bool {
	_, event, _ := strings.Cut(t.Source, ":")
	return t.App != "" && t.App == other.App && strings.HasSuffix(other.Source, ":"+event)
}
