package sql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sqlcheck"
)

// streamExport is [sqlClient.stream] without the labels of a training set's young rows. Often only the true ones have
// arrived, and those would teach a model that recent events are true.
func (c *sqlClient) streamExport(ctx context.Context, request *sqlv1.StreamQueryRequest, clearLine func(),
	receive func(*sqlv1.StreamQueryResponse) error,
) error {
	tables, err := c.listTables(ctx)
	if err != nil {
		return err
	}
	var labels []*maturingLabel
	err = c.stream(ctx, request, func(r *sqlv1.StreamQueryResponse) error {
		if len(r.Columns) > 0 { // only the first response has columns
			labels = maturingLabels(request.Sql, r.Columns)
			err := checkLabels(request.Sql, tables, labels)
			if err != nil {
				return err
			}
		}
		for _, l := range labels {
			l.withhold(r.Rows)
		}
		return receive(r)
	})
	clearLine()
	for _, l := range labels {
		if err == nil && l.withheld > 0 {
			fmt.Fprintf(c.Err, "note: left out %s of %q, whose rows are not yet mature; a statement that names "+
				"%s keeps them\n", cli.Plural(l.withheld, "label"), l.name, l.name+spec.MatureSuffix)
		}
	}
	return err
}

// checkLabels refuses a result with young labels other than those that are withheld.
func checkLabels(statement string, tables []*sqlv1.Table, withheld []*maturingLabel) error {
	schema := func(name string) []sqlcheck.Column { return schemaOf(tables, name) }
	young := sqlcheck.Check(statement, schema, nil).YoungLabels
	for _, l := range withheld {
		delete(young, l.value)
	}
	if len(young) == 0 {
		return nil
	}
	return fmt.Errorf("young rows have only some of their labels, so the export would have too many true ones; add "+
		"WHERE %s, or select %[1]s too for the labels as they are now", slices.Min(slices.Collect(maps.Values(young))))
}

// schemaOf adds the hidden labels of decisions, which are listed only as columns of the training set.
func schemaOf(tables []*sqlv1.Table, name string) (columns []sqlcheck.Column) {
	add := func(table, prefix string) {
		for _, t := range tables {
			if strings.EqualFold(t.Name, table) || strings.EqualFold(t.Source, table) {
				for _, c := range t.Columns {
					columns = append(columns, sqlcheck.Column{Name: prefix + c.Name, Type: c.Type, Hidden: prefix != ""})
				}
			}
		}
	}
	add(name, "")
	if event, ok := strings.CutSuffix(name, "_decisions"); ok {
		add(event+"_features", "_")
	} else if event, ok := strings.CutPrefix(name, "decisions:"); ok {
		add("features:"+event, "_")
	}
	return columns
}

// maturingLabel has the indexes of a label's column and of the one that marks its mature rows.
type maturingLabel struct {
	name          string
	value, mature int
	withheld      int64
}

// maturingLabels omits a label if the statement names its column of mature rows, and so allows for the others.
func maturingLabels(statement string, columns []*sqlv1.Column) (labels []*maturingLabel) {
	for i, label := range columns {
		name := label.Name + spec.MatureSuffix
		mature := slices.IndexFunc(columns, func(c *sqlv1.Column) bool {
			return c.Name == name && c.Type == sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN
		})
		isLabel := mature >= 0 && label.Type == sqlv1.ColumnType_COLUMN_TYPE_INTEGER
		if isLabel && !strings.Contains(strings.ToLower(statement), strings.ToLower(name)) {
			labels = append(labels, &maturingLabel{name: label.Name, value: i, mature: mature})
		}
	}
	return labels
}

func (l *maturingLabel) withhold(rows []*sqlv1.Row) {
	for _, row := range rows {
		if row.Values[l.mature].GetInteger() == 0 && row.Values[l.value].GetKind() != nil {
			row.Values[l.value] = &sqlv1.Value{}
			l.withheld++
		}
	}
}
