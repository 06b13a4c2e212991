package sql

import (
	"cmp"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/history/scan"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// Each expression yields 12:00:01. As text, that sorts before all the ISO forms of its day.
func TestExpressionsCompareAsTimes(t *testing.T) {
	const early, same, late = "2024-03-01T13:00:00+01:00", "2024-03-01T12:00:01Z", "20240301T120002Z"
	in := Input{Scanner: charges(3, func(int) string { return "a" }),
		Parameters: []*sqlv1.Parameter{parameter("early", early), parameter("same", same), parameter("late", late)}}
	conditions := []string{
		"X > EARLY", "EARLY < X", "X = SAME", "X >= SAME", "NOT X <> SAME", "X<LATE", "X IS SAME",
		"X IS NOT DISTINCT FROM SAME", "X BETWEEN EARLY AND LATE", "NOT X NOT BETWEEN EARLY AND LATE",
		"SAME BETWEEN X AND X", "X IN (EARLY, SAME)", "NOT X NOT IN (EARLY, SAME)", "X IN (SELECT SAME)",
		"X IN (SELECT value FROM json_each(json_array(SAME)))", "X > (SELECT EARLY)", "(X, 1) > (EARLY, 2)",
		"CASE X WHEN SAME THEN 1 ELSE 0 END", "nullif(X, SAME) IS NULL", "max(X, EARLY) LIKE '% %'",
		"X /* < */ = SAME -- it's\n", "X = '' || SAME",
	}
	for query, expression := range map[string]string{
		"SELECT ? FROM account_charged":                                          "max(time)",
		"SELECT ? FROM account_charged a WHERE seq = 3":                          "coalesce(NULL, a.time)",
		"SELECT ? FROM account_charged WHERE seq = 3":                            "CASE WHEN seq THEN time END",
		"SELECT ? FROM account_charged WINDOW w AS () LIMIT 1":                   "max(time) OVER w",
		"SELECT ? FROM account_charged ORDER BY seq DESC LIMIT 1":                "lag(time, 0) OVER (ORDER BY seq)",
		"SELECT ? FROM account_charged GROUP BY key":                             "max(time) FILTER (WHERE seq > 0)",
		"SELECT ? FROM (SELECT max(time) end FROM account_charged)":              "CASE WHEN 1 THEN end END",
		"SELECT ? FROM (SELECT max(time) AS time FROM account_charged)":          "time",
		`SELECT ? FROM (SELECT max(time) "key" FROM account_charged) q`:          "q.[key]",
		"WITH q(key) AS (SELECT max(time) FROM account_charged) SELECT ? FROM q": "key",
		"SELECT ?":        "(SELECT max(time) FROM account_charged)",
		"SELECT ? AS yes": "datetime(1709294401, 'unixepoch')",
		"SELECT ?;":       `'{"at": "2024-03-01T07:00:01-05:00"}' ->> 'at'`,
	} {
		for _, operands := range [][3]string{
			{"'" + early + "'", "'" + same + "'", "'" + late + "'"}, {":early", ":same", ":late"},
		} {
			fill := strings.NewReplacer("EARLY", operands[0], "SAME", operands[1], "LATE", operands[2], "X", expression)
			var columns []string
			for _, condition := range conditions {
				if !strings.Contains(condition, "LIKE") || !strings.Contains(expression, "->>") {
					columns = append(columns, fill.Replace(condition))
				}
			}
			expect(t, builtin, in, strings.Replace(query, "?", strings.Join(columns, ",\n"), 1),
				strings.TrimSpace(strings.Repeat("1 ", len(columns))))
		}
	}
	expect(t, builtin, in, `WITH since AS (SELECT :early AS t), q AS (SELECT max(time) AS m FROM account_charged)
		SELECT m > t FROM q, since`, "1")
	expect(t, builtin, in, `SELECT seq FROM account_charged
		ORDER BY coalesce(iif(seq = 3, NULL, time), '2024-03-01T11:00:00Z')`, "3", "1", "2")
	expect(t, builtin, in, `SELECT count(*) FROM (SELECT max(time) FROM account_charged INTERSECT SELECT '`+same+`')`, "1")
	expect(t, builtin, in, `SELECT (SELECT max(time), 1 FROM account_charged) = ('`+same+`', 1)`, "1")
	for _, malformed := range []string{"'2024-03-01T25:00Z'", "'2024-W09-5'", "'2024-061'"} {
		_, err := try(t.Context(), builtin, "SELECT max(time) < "+malformed+" FROM account_charged", Options{}, in)
		if err == nil || !strings.Contains(err.Error(), "want a time") {
			t.Errorf("%s: got %v", malformed, err)
		}
	}
}

func TestDaysMatchInAnyForm(t *testing.T) {
	in := Input{Scanner: charges(3, func(int) string { return "2024-03-01" })}
	const days = `WITH a AS (SELECT date_trunc('day', time) AS day, count(*) AS n FROM account_charged GROUP BY 1),
		b AS (SELECT date(time) day FROM account_charged GROUP BY day),
		j AS (SELECT '{"at": "2024-03-01T01:00:00+01:00"}' ->> 'at' AS day),
		k AS (SELECT key AS day FROM account_charged LIMIT 1) `
	for query, want := range map[string]string{
		"a JOIN b USING (day)":                                                     "1",
		"b LEFT JOIN a USING (day) WHERE n = 3":                                    "1",
		"b FULL JOIN a USING (day) FULL JOIN j USING (day)":                        "1",
		"(SELECT * FROM b) NATURAL JOIN a":                                         "1",
		"(SELECT b.day FROM b UNION SELECT day FROM a ORDER BY day) WHERE day":     "1",
		"(SELECT * FROM b EXCEPT SELECT a.day FROM a)":                             "0",
		"(SELECT day FROM a INTERSECT SELECT date(time) FROM account_charged)":     "1",
		"(SELECT DISTINCT day FROM (SELECT * FROM b UNION ALL SELECT day FROM a))": "1",
		"(SELECT day COLLATE binary FROM b UNION SELECT day FROM a)":               "2",
		"k JOIN a USING (day)":                                                     "0", // as with ON
	} {
		expect(t, builtin, in, days+"SELECT count(*) FROM "+query, want)
	}
}

func TestOtherComparisonsKeepTheirCollation(t *testing.T) {
	keys := []string{"2024-03-01", "2024-03-01T00:00:00Z", "a"}
	m := charges(3, func(i int) string { return keys[i%3] })
	in := Input{Scanner: m, Parameters: []*sqlv1.Parameter{parameter("a", "a"), parameter("upper", "A")}}
	for _, where := range []string{
		"key = '2024-03-01'", "key IN (SELECT '2024-03-01')", "key = coalesce(NULL, '2024-03-01')",
		"key || '' = '2024-03-01' COLLATE binary", "iif(:a > :upper, key, '') = :upper COLLATE nocase",
		"lower(key COLLATE nocase) = :upper", "folded = :upper", "key > '2024-03-01T99'",
	} {
		expect(t, builtin, in,
			"SELECT count(*) FROM (SELECT key, key COLLATE nocase AS folded FROM account_charged) WHERE "+where, "1")
	}
	const cards = "(SELECT key AS card FROM account_charged)"
	expect(t, builtin, in, "SELECT count(*) FROM "+cards+" a JOIN "+cards+" b ON a.card = b.card", "3")

	m.requests = nil
	expect(t, builtin, in, "SELECT seq FROM (SELECT seq, key AS card FROM account_charged) WHERE card = :a", "3")
	if len(m.requests) != 1 || m.requests[0].Keys != scan.Key("a") {
		t.Errorf("an alias prevented the lookup: %+v", m.requests)
	}

	s, err := Prepare(t.Context(), builtin, "SELECT max(time) < :t FROM account_charged", Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if name := s.Columns[0].Name; name != "max(time) < :t" {
		t.Errorf("the column is named %q", name)
	}
}

// checkCompiles reports whether SQLite accepts a statement, and then expects that it also accepts the collated one.
func checkCompiles(t *testing.T, text string) bool {
	s := &Statement{catalog: builtin, opts: Options{Limits: Limits{Memory: MinMemory}}, times: timeTexts{}}
	s.files = newTempFiles(DefaultTempBytes, s.fail)
	defer s.Close()
	s.text = text
	if err := cmp.Or(s.connect(t.Context()), s.registerTables()); err != nil {
		t.Fatal(err)
	}
	if stmt, tail, err := s.conn.Prepare(text); stmt == nil || err != nil || tail != "" {
		return false
	}
	collated, _ := collateTimes(text, s.catalog, s.Tables)
	if _, _, err := s.conn.Prepare(collated); err != nil {
		t.Fatalf("%s\nbecame %s: %v", text, collated, err)
	}
	return true
}

func TestCollatedStatementsCompile(t *testing.T) {
	forms := strings.Split(`# < #|# = #|# IS NOT #|# IS DISTINCT FROM #|# NOT IN (#, #)|# IN (SELECT #)|# IN ()|NOT #|(#)|
		# NOT BETWEEN # AND #|# AND #|(#, #) > (#, #)|((#, #)) < (#, #)|(SELECT #, #) = (#, #)|(#, #) IN (VALUES (#, #))|
		CASE (#, #) WHEN (#, #) THEN # END|CASE # WHEN # THEN # ELSE # END|max(#, #)|nullif(#, #)|coalesce(#, #)|
		CAST(# AS TEXT)|# ISNULL|# NOT NULL|# LIKE #|# COLLATE nocase|- #|# ->> #|EXISTS (SELECT # x)|(SELECT DISTINCT #)|
		(SELECT max(#) OVER (PARTITION BY # ORDER BY # DESC ROWS BETWEEN 1 PRECEDING AND CURRENT ROW))|iif(#, #, #)|
		(SELECT count(*) FILTER (WHERE #) FROM (SELECT #, # UNION ALL SELECT ALL #, # y))|
		(SELECT date(#) UNION SELECT # EXCEPT SELECT a.time)|
		(SELECT # AS key FROM account ORDER BY # DESC LIMIT 1)|(WITH q(key) AS (VALUES (#)) SELECT # FROM q)`, "|")
	leaves, r := strings.Fields("key a.time :p 1 '2024-03-01T01:00Z' 'x' NULL"), rand.New(rand.NewPCG(1, 2))
	var expression func(depth int) string
	expression = func(depth int) string {
		if depth == 0 || r.IntN(4) == 0 {
			return leaves[r.IntN(len(leaves))]
		}
		form := forms[r.IntN(len(forms))]
		for strings.Contains(form, "#") {
			form = strings.Replace(form, "#", expression(depth-1), 1)
		}
		return form
	}
	valid := 0
	for range *queries {
		if checkCompiles(t, "SELECT "+expression(2)+" FROM account_charged a WHERE "+expression(3)) {
			valid++
		}
	}
	if valid < *queries/4 {
		t.Errorf("only %d statements are valid", valid)
	}
}

func TestCollationLeavesOtherStatementsAlone(t *testing.T) {
	keys := []string{"2024-03-01", "2024-03-01T00:00:00Z", "a"}
	m := charges(3, func(i int) string { return keys[i%3] })
	in := Input{Scanner: m, Parameters: []*sqlv1.Parameter{parameter("a", "a")}}
	for _, frame := range []string{
		"ORDER BY seq ROWS BETWEEN 2 PRECEDING AND CURRENT ROW", "ROWS BETWEEN UNBOUNDED PRECEDING AND 1 FOLLOWING",
		"ORDER BY seq DESC RANGE BETWEEN CURRENT ROW AND 2 FOLLOWING", "GROUPS BETWEEN CURRENT ROW AND CURRENT ROW",
	} {
		expect(t, builtin, in, "SELECT max(n) FROM (SELECT count(*) OVER ("+frame+") n FROM account_charged)", "3")
		expect(t, builtin, in, "SELECT max(n) FROM (SELECT count(*) OVER w n FROM account_charged WINDOW w AS ("+frame+"))",
			"3")
	}
	for _, query := range []string{
		"SELECT rows BETWEEN '2024-03-01T11:00Z' AND '2024-03-02' FROM (SELECT max(time) rows FROM account_charged)",
		"SELECT strftime('%Y-W%W', time) >= '2024-W09' FROM account_charged LIMIT 1",
		"SELECT '{\"invoice\": \"2024-002\"}' ->> 'invoice' > '2024-001'",
		`SELECT "max(seq) > Min(""seq"")" FROM (SELECT DISTINCT max(seq) > Min("seq") FROM account_charged)`,
		`SELECT ":a = :a OR 0" FROM (SELECT 1, :a = :a OR 0, :a IS DISTINCT FROM :a x, :a < :a WINDOW w AS ())`,
		"SELECT count(*) FROM (SELECT key AS card FROM account_charged) WHERE card = '2024-03-01'",
		`WITH q(n, x, y) AS (VALUES ('B', 2, 1), ('a', 2, 1))
			SELECT n = 'a' FROM q ORDER BY CASE WHEN x > y THEN n COLLATE nocase END LIMIT 1`,
	} {
		expect(t, builtin, in, query, "1")
	}

	m.requests = nil
	expect(t, builtin, in, "SELECT key AS card FROM account_charged WHERE card >= :a", "'a'")
	if len(m.requests) != 1 || m.requests[0].Keys.From != "a" {
		t.Errorf("an alias prevented the range scan: %+v", m.requests)
	}
}

func FuzzCollatedStatementCompiles(f *testing.F) {
	f.Add("SELECT max(time) < '2024-03-01', x'00' = .5e+1, ?2 NOT IN (1, :a::b) FROM account_charged a /* open")
	f.Fuzz(func(t *testing.T, text string) { checkCompiles(t, text[:min(len(text), 1000)]) })
}
