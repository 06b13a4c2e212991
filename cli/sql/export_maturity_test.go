package sql

import (
	"fmt"
	"strings"
	"testing"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func TestExportHasOnlyMatureLabelsUnlessAsked(t *testing.T) {
	columns := []*sqlv1.Column{{Name: "fraud", Type: sqlv1.ColumnType_COLUMN_TYPE_INTEGER},
		{Name: "fraud_mature", Type: sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN}}
	fraud := func(mature int64) *sqlv1.Row {
		return &sqlv1.Row{Values: []*sqlv1.Value{
			{Kind: &sqlv1.Value_Integer{Integer: 1}}, {Kind: &sqlv1.Value_Integer{Integer: mature}}}}
	}
	for statement, kept := range map[string]bool{"SELECT * FROM t": false, "SELECT fraud, FRAUD_MATURE FROM t": true} {
		old, young := fraud(1), fraud(0)
		for _, l := range maturingLabels(statement, columns) {
			l.withhold([]*sqlv1.Row{old, young})
		}
		if old.Values[0].GetInteger() != 1 || (young.Values[0].GetKind() != nil) != kept {
			t.Errorf("%s: got %v and %v", statement, old, young)
		}
	}
}

func TestExportRefusesYoungLabelsThatItCannotWithhold(t *testing.T) {
	columns := []*sqlv1.Column{{Name: "fraud", Type: sqlv1.ColumnType_COLUMN_TYPE_INTEGER},
		{Name: "fraud_mature", Type: sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN}, {Name: "id"}}
	tables := []*sqlv1.Table{{Name: "a_e_features", Source: "features:a/e", Columns: columns},
		{Name: "a_e_decisions", Columns: columns[2:]}}
	for statement, want := range map[string]string{
		"SELECT id, fraud FROM a_e_features":                    "WHERE fraud_mature",
		`SELECT id, coalesce(fraud, 0) y FROM "features:a/e"`:   "WHERE fraud_mature",
		"SELECT *, fraud AS y FROM a_e_features":                "WHERE fraud_mature",
		"SELECT 1, 0 UNION SELECT id, fraud FROM a_e_features":  "WHERE fraud_mature",
		"SELECT id, _fraud FROM a_e_decisions":                  "WHERE _fraud_mature",
		"SELECT * FROM a_e_features":                            "<nil>",
		"SELECT * FROM a_e_decisions":                           "<nil>",
		"SELECT id, fraud FROM a_e_features WHERE fraud_mature": "<nil>",
		"SELECT id, sum(fraud) FROM a_e_features GROUP BY id":   "<nil>",
	} {
		err := checkLabels(statement, tables, maturingLabels(statement, columns))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", statement, err, want)
		}
	}
}
