package sql

import "testing"

func TestCombinesRows(t *testing.T) {
	for want, statements := range map[string][]string{
		"": {
			`SELECT key, 'count(*)' AS count, max(a, b) FROM t ORDER BY key -- GROUP BY key`,
			`SELECT t.a, b AS t FROM t LEFT JOIN s ON s.key = t.key WHERE a IS DISTINCT FROM t AND b IN ('t', t)`,
			`SELECT (SELECT sum(value) FROM json_each(t.data)) FROM t`,
			`SELECT * FROM t WHERE a > (SELECT avg(a) FROM s) AND NOT EXISTS (SELECT 1 FROM s WHERE s.t = t.a LIMIT 1)`,
			`WITH m(k, n) AS (SELECT key, count(*) FROM s GROUP BY key) SELECT * FROM t, m`,
			`SELECT * FROM t, (WITH t AS (SELECT 1) SELECT count(*) FROM t)`,
			`SELECT a FROM t UNION ALL SELECT b FROM t`,
			`SELECT * FROM s WHERE key IN (SELECT key FROM t)`,
		},
		"count()": {
			`SELECT key, COUNT (*) FROM "T" GROUP BY key`,
			`SELECT CASE WHEN abs(count(*)) > 1 THEN 1 END FROM main.t`,
			`WITH RECURSIVE a AS (SELECT * FROM t), b(k) AS MATERIALIZED (SELECT key FROM a) SELECT count(*) FROM b`,
			`SELECT (SELECT count(*) FROM t WHERE t.key = s.key) FROM s`,
			`SELECT count(*) FROM s JOIN u ON s.a = u.a, (t JOIN v)`,
		},
		"max()":                   {`SELECT max(coalesce(a, b)) FROM (SELECT * FROM t)`},
		"lag()":                   {`SELECT lag(a) OVER w FROM t WINDOW w AS (ORDER BY time)`},
		"GROUP BY":                {`SELECT key FROM t GROUP BY key`},
		"DISTINCT":                {`SELECT 1 UNION ALL SELECT DISTINCT key FROM t`},
		"LIMIT":                   {`SELECT * FROM t ORDER BY a DESC LIMIT 3`},
		"UNION":                   {`SELECT a FROM t UNION SELECT b FROM t`},
		"EXCEPT":                  {`SELECT key FROM s EXCEPT SELECT key FROM t`},
		"NOT EXISTS":              {`SELECT * FROM s WHERE NOT EXISTS (SELECT 1 FROM t WHERE t.key = s.key)`},
		"NOT IN":                  {`WITH k AS (SELECT key FROM t) SELECT * FROM s WHERE key NOT IN k`},
		"an outer join":           {`SELECT * FROM s LEFT OUTER JOIN t USING (key)`, `SELECT * FROM t RIGHT JOIN s`},
		"a self-join or subquery": {`SELECT * FROM t a, t b`, `SELECT * FROM t WHERE a IN (SELECT b FROM t)`},
	} {
		for _, statement := range statements {
			got := CombinesRows(statement, func(name string) bool { return name == "t" })
			if got != want {
				t.Errorf("%s: got %q, want %q", statement, got, want)
			}
		}
	}
}

func TestCombinesRowsKnowsEveryAggregate(t *testing.T) {
	s, err := Prepare(t.Context(), &Catalog{}, "SELECT 1", Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.conn.SetInterrupt(t.Context())
	_ = s.conn.SetAuthorizer(nil) // it refuses pragmas
	functions, _, err := s.conn.Prepare(`SELECT DISTINCT name, type != 's' FROM pragma_function_list WHERE name NOT IN (
		'min', 'max', 'row_number', 'rank', 'dense_rank', 'percent_rank', 'cume_dist', 'ntile', 'lag', 'lead',
		'first_value', 'last_value', 'nth_value')`)
	if err != nil {
		t.Fatal(err)
	}
	defer functions.Close()
	for functions.Step() {
		if name, want := functions.ColumnText(0), functions.ColumnBool(1); aggregateName.MatchString(name) != want {
			t.Errorf("%s: want aggregate = %v", name, want)
		}
	}
}
