package sql

import (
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
