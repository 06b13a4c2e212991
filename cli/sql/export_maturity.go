package sql

import (
	"fmt"
	"io"
	"slices"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// immatureRows finds the rows of a training set that would teach a model that recent events are true.
type immatureRows struct{ labels []*immatureLabel }

// immatureLabel has the indexes of a label's columns, and the counts of its immature rows.
type immatureLabel struct {
	name                             string
	value, mature                    int
	positives, negatives, unlabelled int64
}

func (m *immatureRows) add(r *sqlv1.StreamQueryResponse) {
	for i, label := range r.Columns { // only the first response has them
		mature := slices.IndexFunc(r.Columns, func(c *sqlv1.Column) bool { return c.Name == label.Name+spec.MatureSuffix })
		if mature >= 0 && r.Columns[mature].Type == sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN {
			m.labels = append(m.labels, &immatureLabel{name: label.Name, value: i, mature: mature})
		}
	}
	for _, l := range m.labels {
		for _, row := range r.Rows {
			l.add(row.Values)
		}
	}
}

func (l *immatureLabel) add(row []*sqlv1.Value) {
	switch {
	case row[l.mature].GetInteger() != 0:
	case row[l.value].GetKind() == nil:
		l.unlabelled++
	case row[l.value].GetInteger() != 0:
		l.positives++
	default:
		l.negatives++
	}
}

// warn says nothing if the immature rows have all their labels, of both values.
func (m *immatureRows) warn(w io.Writer) {
	for _, l := range m.labels {
		if l.positives == 0 || l.unlabelled == 0 && l.negatives > 0 {
			continue
		}
		fmt.Fprintf(w, "warning: column %q: %s not yet mature (%s true, %s false); true labels arrive first, so train "+
			"only on the rows with %s\n", l.name, cli.Plural(l.positives+l.negatives+l.unlabelled, "row"),
			cli.Count(l.positives), cli.Count(l.negatives), l.name+spec.MatureSuffix)
	}
}
