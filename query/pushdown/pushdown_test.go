package pushdown

import (
	"testing"

	"github.com/sqlc-dev/meyer/parser"
)

// The answers are compared in package gateway/api/sql.
func FuzzRewrittenStatementParses(f *testing.F) {
	for _, statement := range []string{
		"SELECT s,sum(n)x FROM[t]WHERE at>date(?)GROUP BY 1 LIMIT ?,:n -- end",
		"EXPLAIN SELECT avg(CASE s WHEN'a'THEN-n ELSE n*1.5 END)FILTER(WHERE n IN(1,2))FROM t u;",
		"SELECT rank()OVER w,strftime('%W',at,'+1 day'),count()FROM t GROUP BY 2 WINDOW w AS(ORDER BY max(n))",
		"WITH c AS(SELECT min(coalesce(n,0))FROM t)SELECT*FROM c LEFT JOIN t ON(SELECT count(s)FROM t)",
	} {
		if p := Rewrite(statement, testSchema); p == nil || len(p.Scans) == 0 {
			f.Errorf("%s is not grouped: %v", statement, p)
		}
		f.Add(statement)
	}
	f.Fuzz(func(t *testing.T, statement string) {
		p := Rewrite(statement, testSchema)
		if p == nil || len(p.Scans) == 0 {
			return
		}
		_, err := parser.ParseStatement(p.Text)
		if err != nil {
			t.Errorf("%q became %q: %v", statement, p.Text, err)
		}
	})
}

func testSchema(table string) []Column {
	if table != "t" {
		return nil
	}
	return []Column{{Name: "s", Kind: Text}, {Name: "n", Kind: Integer}, {Name: "at", Kind: Time}}
}
